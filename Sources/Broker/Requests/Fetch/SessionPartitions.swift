internal import ApusPrimitives
internal import ApusReplication
internal import Synchronization

/// Waits with one quiet partition of a consumer's session, until the first change.
final class QuietWatch: PartitionWaiter, Sendable {
    let session: Int32
    let identity: FetchTarget.Identity
    private let report: @Sendable (QuietWatch) -> Void
    private let woken = Atomic(false)

    init(
        session: Int32, _ identity: FetchTarget.Identity,
        report: @escaping @Sendable (QuietWatch) -> Void
    ) {
        self.session = session
        self.identity = identity
        self.report = report
    }

    /// True before `report` is called, so a change is not lost while the session does not know the watch yet.
    var hasWoken: Bool { woken.load(ordering: .sequentiallyConsistent) }

    func wake(at _: Int) {
        if !woken.exchange(true, ordering: .sequentiallyConsistent) { report(self) }
    }
}

/// A partition whose consumer has every record, and knows its high watermark and log start offset.
struct QuietPartition: Sendable {
    let target: FetchTarget
    let partition: Partition
    let watch: QuietWatch
    /// So many of the session's responses are accounted for in the partition's meter.
    fileprivate var countedResponses = 0
    /// Orders the partitions of a session.
    fileprivate var number = 0

    init(_ target: FetchTarget, of partition: Partition, watch: QuietWatch) {
        self.target = target
        self.partition = partition
        self.watch = watch
    }

    fileprivate mutating func count(upTo responses: Int) {
        if responses == countedResponses { return }
        partition.meter?.count(.fetches, responses - countedResponses)
        countedResponses = responses
    }
}

/// The partitions of a consumer's session, kept so that a fetch costs what has changed and not what there is.
///
/// A partition is in one of three states:
/// - *open*: every fetch reads it.
/// - *quiet*: no fetch reads it. A `QuietWatch` is parked with it.
/// - *woken*: it has changed or was named since it was quiet. It opens with the next reading.
///
/// A fetch counts in the meter of every partition of its session. For those that it does not read, that is
/// done later: when they open, and in `countFetches`.
///
/// Watches that are no longer needed are added to `released`. The caller unparks them without its lock.
struct SessionPartitions: Sendable {
    /// In the order in which they are read: under a byte limit each gets its turn.
    private(set) var open: [FetchTarget]
    /// From here on, `open` has the partitions that had records in the last response.
    private var servedStart = 0
    private var quiet: [FetchTarget.Identity: QuietPartition] = [:]
    private var woken: [QuietPartition] = []
    private var responseCount = 0
    private var lastNumber = 0

    init(_ targets: [FetchTarget]) { open = targets }

    var count: Int { open.count + quiet.count + woken.count }
    var hasQuiet: Bool { count > open.count }

    /// Returns false for a watch that the session does not have.
    mutating func wake(_ watch: QuietWatch, released: inout [QuietPartition]) -> Bool {
        guard quiet[watch.identity]?.watch === watch else { return false }
        wake(watch.identity, released: &released)
        return true
    }

    private mutating func wake(_ identity: FetchTarget.Identity, released: inout [QuietPartition]) {
        guard let entry = quiet.removeValue(forKey: identity) else { return }
        woken.append(entry)
        released.append(entry)
    }

    /// Opens the woken partitions, and returns them.
    mutating func openWoken() -> [QuietPartition] {
        if woken.isEmpty { return [] }
        for index in woken.indices { woken[index].count(upTo: responseCount) }
        open.insert(contentsOf: woken.lazy.map(\.target), at: min(servedStart, open.count))
        servedStart += woken.count
        return exchange(&woken, with: [])
    }

    /// Applies a request. One pass over the open partitions, however many it names.
    mutating func update(
        changed: [FetchTarget], forgotten: [FetchTarget], released: inout [QuietPartition]
    ) {
        if !quiet.isEmpty {
            for target in changed { wake(target.identity, released: &released) }
            for target in forgotten { wake(target.identity, released: &released) }
        }
        // They may hold the last reference to a partition, which must not end under the caller's lock.
        released += openWoken()
        if changed.isEmpty, forgotten.isEmpty { return }
        let gone = Set(forgotten.map(\.identity))
        var changes: [FetchTarget.Identity: FetchTarget] = [:]
        for change in changed { changes[change.identity] = change }
        var kept: [FetchTarget] = []
        kept.reserveCapacity(open.count)
        for target in open {
            let change = changes.removeValue(forKey: target.identity)
            if var change {
                change.sentHighWatermark = target.sentHighWatermark
                // A follower ignores a response that its newer request has crossed, and needs the start in order to join the ISR.
                if change.logStart == .none || change.logStart >= target.sentLogStart {
                    change.sentLogStart = target.sentLogStart
                }
                kept.append(change)
            } else if !gone.contains(target.identity) {
                kept.append(target)
            }
        }
        // What is left is new; in the order of the request.
        for change in changed where changes.removeValue(forKey: change.identity) != nil {
            kept.append(change)
        }
        open = kept
        // A dictionary does not shrink, and the table's bounds count only partitions.
        if !forgotten.isEmpty, quiet.count < quiet.capacity / 4 {
            quiet = Dictionary(uniqueKeysWithValues: quiet.lazy.map { ($0.key, $0.value) })
        }
    }

    /// Remembers what a response said of the open partitions. Those with records go to the end.
    ///
    /// - Parameter watched: those that may become quiet, by their place in `sent`.
    mutating func finish(
        sent: [FetchTarget], hadData: [Bool], watched: [Int: QuietPartition],
        released: inout [QuietPartition]
    ) {
        responseCount += 1
        var (waiting, served): ([FetchTarget], [FetchTarget]) = ([], [])
        for (index, target) in sent.enumerated() {
            if var entry = watched[index] {
                if !entry.watch.hasWoken {
                    lastNumber += 1
                    (entry.countedResponses, entry.number) = (responseCount, lastNumber)
                    quiet[entry.watch.identity] = entry
                    continue
                }
                released.append(entry)
            }
            if hadData[index] { served.append(target) } else { waiting.append(target) }
        }
        servedStart = waiting.count
        open = waiting + served
    }

    /// Brings the meters of the partitions that are not open up to date.
    mutating func countFetches() {
        var index = quiet.startIndex
        while index != quiet.endIndex {
            quiet.values[index].count(upTo: responseCount)
            quiet.formIndex(after: &index)
        }
        for index in woken.indices { woken[index].count(upTo: responseCount) }
    }

    mutating func close(released: inout [QuietPartition]) {
        countFetches()
        released += quiet.values.inRepeatableOrder(by: \.number) + woken
    }
}
