internal import ApusLogEngine
package import ApusPrimitives

/// The latest offsets of a leader's log whose records are known to have none of the `QueueHeaders`. Share groups lend
/// them without reading them.
///
/// Only an append that vouches for its records adds any. Every other leaves a hole, after which the range starts again.
struct OrdinaryRecords: Sendable {
    private var first = Offset.none, end = Offset.none
    /// The log is not truncated while a generation lasts.
    private var generation: ReplicaGeneration?

    @inline(__always) mutating func add(_ appended: AppendResult, in current: ReplicaGeneration) {
        if appended.firstOffset != end || generation != current {
            (first, generation) = (appended.firstOffset, current)
        }
        end = appended.lastOffset.advanced(by: 1)
    }

    fileprivate func start(reaching offset: Offset, in current: ReplicaGeneration) -> Offset? {
        generation == current && offset < end ? first : nil
    }
}

extension AppendTerms {
    @inline(__always) var vouchesForRecords: Bool {
        if case .marker = transaction { true } else { lacksQueueHeaders }
    }
}

extension Partition {
    /// Whether this leader knows that no record from `first` through `last` has any of the `QueueHeaders`.
    package func lacksQueueHeaders(from first: Offset, through last: Offset, in epoch: LeaderEpoch)
        -> Bool
    {
        withState { state in
            guard state.machine.isLeading, state.machine.leadership.epoch == epoch,
                let start = state.ordinary.start(reaching: last, in: state.machine.generation)
            else { return false }
            return start <= first
        }
    }
}
