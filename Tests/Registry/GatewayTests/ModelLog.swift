import ApusPrimitives

@testable import ApusGateway

/// Numbers that depend only on the seed.
final class Dice: RandomSource {
    private let state: Guarded<UInt64>

    init(seed: UInt64) { state = Guarded(seed) }

    func next() -> UInt64 {
        state.withLock { state in
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return state >> 33
        }
    }

    func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }
    func chance(_ one: Int) -> Bool { below(one) == 0 }
}

/// A compacted partition with one transactional id.
struct ModelLog {
    struct Entry {
        let offset: Int64
        let record: StoredRecord
    }

    /// The committed records that compaction has left.
    private(set) var entries: [Entry] = []
    /// All records that were ever committed.
    private(set) var history: [StoredRecord] = []
    private var open: [Entry] = []
    private var end: Int64 = 0
    private var epoch = 0

    var stableEnd: Int64 { open.first?.offset ?? end }

    mutating func takeEpoch() -> Int {
        _ = finish(epoch, commits: false)
        epoch += 1
        return epoch
    }

    /// nil if the writer is fenced.
    mutating func write(_ records: [StoredRecord], epoch: Int) -> ClosedRange<Int64>? {
        guard epoch == self.epoch else { return nil }
        let first = end
        for record in records {
            open.append(Entry(offset: end, record: record))
            end += 1
        }
        return first...end - 1
    }

    /// False if the writer is fenced.
    mutating func finish(_ epoch: Int, commits: Bool) -> Bool {
        guard epoch == self.epoch else { return false }
        if commits {
            entries += open
            history += open.map(\.record)
        }
        // The marker.
        if !open.isEmpty { end += 1 }
        open = []
        return true
    }

    /// Keeps each key's newest record before `cut`. Tombstones before `expired` go too.
    mutating func compact(before cut: Int64, expired: Int64) {
        var newest: [Bytes: Int64] = [:]
        for entry in entries where entry.offset < cut { newest[entry.record.key] = entry.offset }
        entries.removeAll {
            $0.offset < cut
                && (newest[$0.record.key] != $0.offset
                    || $0.record.value == nil && $0.offset < expired)
        }
    }

    func read(into replica: inout LogReplica, upTo limit: Int64 = .max) {
        let end = min(limit, stableEnd)
        for entry in entries where entry.offset >= replica.position && entry.offset < end {
            _ = replica.replay(entry.record, at: entry.offset)
        }
        replica.position = max(replica.position, end)
    }
}
