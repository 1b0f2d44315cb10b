package import ApusPrimitives
internal import Synchronization

/// The memory that the groups of all shards of a broker share. It decides which idle groups expire
/// when that runs short, from the census that each shard reports after a round of expiry.
///
/// The longest-idle groups expire, as far as both of these hold:
/// - The groups take more than seven eighths of the allowance. The rest is for those that join before
///   the next round.
/// - Idle groups take more than half of it. So large members cannot push out all offsets.
package final class GroupMemory: Sendable {
    private struct State {
        var lastShard = 0
        var censuses: [Int: IdleCensus] = [:]
    }

    let allowance: MemoryAllowance
    private let state = Mutex(State())

    package init(_ allowance: MemoryAllowance) { self.allowance = allowance }

    /// The part of one shard. Its groups count for as long as this lives.
    final class Shard: Sendable {
        private let memory: GroupMemory
        private let number: Int

        init(of memory: GroupMemory) {
            self.memory = memory
            number = memory.state.withLock { state in
                state.lastShard += 1
                return state.lastShard
            }
        }

        deinit { report(nil) }

        func report(_ census: IdleCensus?) {
            memory.state.withLock { [number] in $0.censuses[number] = census }
        }

        /// The part of the shard's last census that has to expire; nil if there is none.
        func excess() -> IdleCensus? { memory.excess(of: number) }
    }

    private func excess(of shard: Int) -> IdleCensus? {
        let shortage = allowance.used - (allowance.limit - allowance.limit / 8)
        guard shortage > 0 else { return nil }
        let censuses = state.withLock { $0.censuses }
        guard let time = censuses[shard]?.time else { return nil }
        var periods: [(end: Int64, shard: Int, bytes: Int)] = []
        for (number, census) in censuses {
            for (end, bytes) in census.bytes { periods.append((end.rawValue, number, bytes)) }
        }
        var rest = min(shortage, periods.reduce(0) { $0 + $1.bytes } - allowance.limit / 2)
        guard rest > 0 else { return nil }
        var own = IdleCensus(time: time)
        for period in periods.sorted(by: <) where rest > 0 {
            if period.shard == shard { own.bytes[Timestamp(period.end)] = min(period.bytes, rest) }
            rest -= period.bytes
        }
        return own.bytes.isEmpty ? nil : own
    }
}
