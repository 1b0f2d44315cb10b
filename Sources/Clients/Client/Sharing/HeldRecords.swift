internal import ApusPrimitives
internal import ApusRecordFormat

/// A record that a share group has lent to this member, as its handler gets it.
struct Loan: Sendable {
    struct Key: Hashable, Comparable, Sendable {
        let partition: SharedPartition
        let offset: Int64

        static func < (left: Self, right: Self) -> Bool {
            (left.partition, left.offset) < (right.partition, right.offset)
        }
    }

    let record: RawRecord
    fileprivate let ticket: Int

    var key: Key { Key(record) }
}

extension Loan.Key {
    init(_ record: RawRecord) {
        let batch = record.batch
        partition = SharedPartition(
            topicID: batch.topicID, index: batch.partition.partition.rawValue)
        offset = record.place.offset.rawValue
    }
}

/// A leader's lock on records, as the member estimates it.
struct AcquisitionLock: Sendable {
    let broker: BrokerID
    var since: MonotonicTime
    var expires: MonotonicTime
}

/// The records that a member holds and has not finished, and how many more it should ask for.
///
/// A record is *waiting*, then *running*. One whose lock is lost is dropped if it waits. If it runs,
/// it runs on, and gets the new lock if the leader lends it to this member again meanwhile.
struct HeldRecords: Sendable {
    private struct Entry {
        let loan: Loan
        /// nil once it is lost.
        var lock: AcquisitionLock?
        var isRunning = false
    }

    /// The member reads ahead what its handlers finish in this time, so that they do not wait for a
    /// fetch and other members get the rest.
    private static let readAheadNanoseconds: Int64 = 100_000_000

    private let concurrency: Int
    private let settings: ConsumerSettings
    /// How many more records may be started.
    private var budget: Int
    private var entries: [Loan.Key: Entry] = [:]
    /// The waiting records, and some that were dropped.
    private var queue = Queue<Loan>()
    private var waiting = (count: 0, bytes: 0)
    /// When each running record was started, by ticket.
    private var running: [Int: MonotonicTime] = [:]
    private var nextTicket = 0
    /// A moving average of the time that a record runs.
    private var usualNanoseconds: Int64?

    /// - Parameter limit: the most records that are ever started.
    init(concurrency: Int, limit: Int, _ settings: ConsumerSettings) {
        (self.concurrency, budget, self.settings) = (concurrency, limit, settings)
    }

    var canStart: Bool { waiting.count > 0 && running.count < concurrency && budget > 0 }

    /// How many more records could ever be started.
    var room: Int { budget - waiting.count }

    /// How many records to ask for now.
    var demand: Int {
        if waiting.bytes >= settings.readAheadBytes { return 0 }
        let ahead = usualNanoseconds.map {
            Int64(concurrency) * Self.readAheadNanoseconds / max($0, 1)
        }
        let wanted = concurrency + min(Int(ahead ?? 0), settings.maxPollRecords) - running.count
        return max(min(wanted, budget) - waiting.count, 0)
    }

    func hasAny(from broker: BrokerID) -> Bool {
        entries.values.contains { $0.lock?.broker == broker }
    }

    mutating func add(_ record: RawRecord, _ lock: AcquisitionLock) {
        let key = Loan.Key(record)
        if let known = entries[key] {
            // After an unclean election, another record may have this offset.
            if known.isRunning, known.loan.record.batch.epoch == record.batch.epoch {
                entries[key]?.lock = lock
                return
            }
            remove(key)
        }
        nextTicket += 1
        let loan = Loan(record: record, ticket: nextTicket)
        entries[key] = Entry(loan: loan, lock: lock)
        queue.append(loan)
        waiting = (waiting.count + 1, waiting.bytes + record.size)
    }

    /// The next record for a handler, if one is free. Records whose locks have expired are dropped.
    mutating func start(now: MonotonicTime) -> Loan? {
        while canStart, let loan = queue.popFirst() {
            guard let entry = entries[loan.key], entry.loan.ticket == loan.ticket else { continue }
            remove(loan.key)
            guard let lock = entry.lock, lock.expires > now else { continue }
            entries[loan.key] = Entry(loan: loan, lock: lock, isRunning: true)
            running[loan.ticket] = now
            budget -= 1
            return loan
        }
        return nil
    }

    /// Returns the record's lock, or nil if it was lost.
    mutating func finish(_ loan: Loan, now: MonotonicTime) -> AcquisitionLock? {
        guard let start = running.removeValue(forKey: loan.ticket) else { return nil }
        let time = now.nanoseconds - start.nanoseconds
        let usual = usualNanoseconds ?? time
        // It rises faster than it falls, because reading too far ahead keeps work from others.
        usualNanoseconds = usual + (time - usual) / (time > usual ? 2 : 8)
        guard entries[loan.key]?.loan.ticket == loan.ticket else { return nil }
        return remove(loan.key)
    }

    /// Removes the waiting records, and returns them with their locks.
    mutating func removeWaiting() -> [(key: Loan.Key, lock: AcquisitionLock)] {
        queue.removeAll()
        return entries.filter { !$0.value.isRunning }.keys.sorted().compactMap { key in
            remove(key).map { (key, $0) }
        }
    }

    /// - Parameter partition: nil for all of the broker's.
    mutating func loseLocks(at broker: BrokerID, of partition: SharedPartition? = nil) {
        for (key, entry) in entries
        where entry.lock?.broker == broker && key.partition == partition ?? key.partition {
            if entry.isRunning { entries[key]?.lock = nil } else { remove(key) }
        }
        if waiting.count == 0 { queue.removeAll() }
    }

    /// The records whose locks at a broker should be renewed. A record that has been held for
    /// `maxPollInterval` is left to expire, so that a stuck handler does not keep it for ever.
    func renewable(at broker: BrokerID, now: MonotonicTime) -> [(
        key: Loan.Key, lock: AcquisitionLock
    )] {
        entries.compactMap { key, entry in
            guard let lock = entry.lock, lock.broker == broker, lock.expires > now,
                lock.since.adding(settings.maxPollInterval) > now
            else { return nil }
            return (key, lock)
        }.sorted { $0.key < $1.key }
    }

    /// Starts `maxPollInterval` again for records whose handlers have not begun, and for those that
    /// wait. Otherwise an outage of a schema registry would use up their deliveries.
    mutating func extendLocks(whilePreparing loans: [Loan], now: MonotonicTime) {
        let keys = Set(loans.map(\.key))
        for (key, entry) in entries where !entry.isRunning || keys.contains(key) {
            entries[key]?.lock?.since = now
        }
    }

    mutating func renew(_ key: Loan.Key, at broker: BrokerID, until time: MonotonicTime) {
        if entries[key]?.lock?.broker == broker { entries[key]?.lock?.expires = time }
    }

    @discardableResult private mutating func remove(_ key: Loan.Key) -> AcquisitionLock? {
        guard let entry = entries.removeValue(forKey: key) else { return nil }
        if !entry.isRunning {
            waiting = (waiting.count - 1, waiting.bytes - entry.loan.record.size)
        }
        return entry.lock
    }
}
