package import ApusPrimitives
internal import Synchronization

/// What clients have used of their quotas on this node, and how long they must wait for it.
///
/// Clients that share a quota share a token bucket. It fills at the quota's rate and may go into
/// debt. The delay is the time until the debt is paid.
///
/// Bounds: a full bucket is the same as none, so each charge checks two buckets and drops the full
/// ones. At `memoryLimit`, new clients of a default quota share one bucket. Beyond the limit there
/// is thus at most one bucket for each quota that an operator set. No debt is forgotten to make room.
package struct QuotaLedger: Sendable {
    private struct Account: Hashable {
        let kind: QuotaKind
        let entity: QuotaEntity

        /// Its names, and an estimate for its places in both tables.
        var bytes: Int {
            QuotaEntity.Part.allCases.reduce(384) { $0 + (entity[$1].text?.utf8.count ?? 0) }
        }
    }

    /// Where a quota's bucket was at the last charge. It spares the next charge the search, unless the bucket
    /// has moved or gone. Whatever keeps two threads from using the ledger at once does so for this, too.
    package struct Bookmark: ~Copyable, Sendable {
        fileprivate let position = Atomic<Int>(0)
        /// No bucket has 0.
        fileprivate let serial = Atomic<UInt64>(0)

        package init() {}
    }

    private struct Bucket {
        let account: Account
        /// No two buckets of a ledger ever have the same.
        let serial: UInt64
        /// Tokens a second, as of the last charge.
        var rate: Double
        /// Tokens that were missing from a full bucket at `updated`.
        var used = 0.0
        var updated: MonotonicTime

        func used(at now: MonotonicTime) -> Double {
            max(0, used - rate * Double(max(0, now.nanoseconds - updated.nanoseconds)) / 1e9)
        }

        /// Returns the tokens that are missing afterwards.
        mutating func add(_ amount: Double, rate: Double, at now: MonotonicTime) -> Double {
            used = max(0, used(at: now) + amount)
            self.rate = rate
            updated = max(now, updated)
            return used
        }
    }

    private let memoryLimit: Int
    private var memory = 0
    private var buckets: [Bucket] = []
    private var positions: [Account: Int] = [:]
    /// The position that eviction checks next.
    private var cursor = 0
    private var lastSerial: UInt64 = 0

    /// - Parameter memoryLimit: in bytes. The default holds about 10,000 busy clients.
    package init(memoryLimit: Int = 4 << 20) { self.memoryLimit = memoryLimit }

    /// The number of buckets.
    package var count: Int { buckets.count }

    /// Records work that is done whatever the quota says.
    ///
    /// - Parameters:
    ///   - amount: in the unit of the quota's kind. 0 only asks; a negative amount is a refund.
    ///   - now: may be earlier than in the last call, as when two threads share the ledger.
    /// - Returns: the milliseconds that the client must wait; 0 within the quota.
    package mutating func charge(_ amount: Int, to quota: Quota, at now: MonotonicTime) -> Int32 {
        charge(amount, to: quota, Bookmark(), at: now)
    }

    /// The same for a caller that charges one quota many times.
    ///
    /// - Parameter bookmark: is used with this ledger and this quota only.
    package mutating func charge(
        _ amount: Int, to quota: Quota, _ bookmark: borrowing Bookmark, at now: MonotonicTime
    ) -> Int32 {
        evict(at: now)
        var position = bookmark.position.load(ordering: .relaxed)
        let serial = bookmark.serial.load(ordering: .relaxed)
        if position >= buckets.count || buckets[position].serial != serial {
            position = self.position(of: quota, bookmark, at: now)
        }
        let rate = quota.rate
        let used = buckets[position].add(Double(amount), rate: rate, at: now)
        let delay = used * 1000 / rate - quota.kind.burstMilliseconds
        return delay <= 0 ? 0 : Int32(exactly: delay.rounded(.up)) ?? .max
    }

    /// Records work that can be refused: controller mutations (KIP-599). Any amount
    /// is admitted unless the client is in debt already. A refusal is not charged.
    ///
    /// - Returns: nil if admitted, else the milliseconds after which to try again.
    package mutating func admit(_ amount: Int, to quota: Quota, at now: MonotonicTime) -> Int32? {
        let delay = charge(0, to: quota, at: now)
        if delay > 0 { return delay }
        _ = charge(amount, to: quota, at: now)
        return nil
    }

    /// Finds the quota's bucket, or adds it. A bucket that is shared for lack of memory is not bookmarked: the
    /// client gets its own as soon as there is room.
    @inline(never) private mutating func position(
        of quota: Quota, _ bookmark: borrowing Bookmark, at now: MonotonicTime
    ) -> Int {
        let own = Account(kind: quota.kind, entity: quota.sharedBy)
        let position = positions[own]
        if position == nil, memory + own.bytes > memoryLimit {
            let shared = Account(kind: quota.kind, entity: quota.source)
            return positions[shared] ?? add(shared, rate: quota.rate, at: now)
        }
        let found = position ?? add(own, rate: quota.rate, at: now)
        bookmark.position.store(found, ordering: .relaxed)
        bookmark.serial.store(buckets[found].serial, ordering: .relaxed)
        return found
    }

    private mutating func add(_ account: Account, rate: Double, at now: MonotonicTime) -> Int {
        memory += account.bytes
        positions[account] = buckets.count
        lastSerial += 1
        buckets.append(Bucket(account: account, serial: lastSerial, rate: rate, updated: now))
        return buckets.count - 1
    }

    private mutating func evict(at now: MonotonicTime) {
        for _ in 0..<2 where !buckets.isEmpty {
            if cursor >= buckets.count { cursor = 0 }
            // A client far below its quota keeps its bucket from one request to the next.
            let isIdle = now.milliseconds(since: buckets[cursor].updated) >= 1000
            guard isIdle, buckets[cursor].used(at: now) == 0 else {
                cursor += 1
                continue
            }
            buckets.swapAt(cursor, buckets.count - 1)
            positions[buckets[cursor].account] = cursor
            let account = buckets.removeLast().account
            positions[account] = nil
            memory -= account.bytes
        }
    }
}

extension Quota {
    /// Tokens a second. Positive and finite, whatever another controller wrote into the log.
    fileprivate var rate: Double {
        let rate = kind == .requestPercentage ? value / 100 * 1e9 : value
        return Double.maximum(1e-9, Double.minimum(rate, 1e19))
    }
}

extension QuotaKind {
    /// A full bucket holds the quota of this much time.
    fileprivate var burstMilliseconds: Double {
        switch self {
        // Over ten seconds, the burst and one more request stay within a tenth of the quota.
        case .producerByteRate, .consumerByteRate: 750
        case .requestPercentage, .connectionCreationRate: 1000
        // Kafka's default: eleven windows of a second.
        case .controllerMutationRate: 11_000
        }
    }
}
