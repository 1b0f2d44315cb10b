package import ApusHealing
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol
internal import Synchronization

/// The broker's `HealingMachine`, and what else it knows of its own condition apart from the metadata.
///
/// Callable from any thread. It takes no other lock, so a thread that hangs cannot hold it up.
package final class Liveness: Sendable {
    private struct State {
        var troubles: [BrokerTrouble] = []
        /// The partitions that have given up records, with their topics' ids.
        var losses: [TopicPartition: TopicID] = [:]
    }

    package static let selfFencedReason =
        "this broker has fenced itself, and the client must find the new leader"

    /// `ClusterWatches` replaces it with one that has the broker's settings.
    package let machine = Guarded(HealingMachine())
    /// Every produce request reads this part of the verdict, so it needs no lock.
    private let fenced = Atomic(false)
    private let state = Guarded(State())
    let acceptedSets = Guarded(AcceptedInSyncSets())

    package init() {}

    package var verdict: HealingVerdict { machine.withLock { $0.verdict } }
    @inline(__always) package var isSelfFenced: Bool { fenced.load(ordering: .relaxed) }
    @inline(__always) package var movesReaders: Bool { isSelfFenced && verdict.movesReaders }

    /// Returns the verdicts before and after it, so that only one thread acts on each change.
    @discardableResult
    package func observe(_ observation: HealingObservation) -> (
        old: HealingVerdict, new: HealingVerdict
    ) {
        machine.withLock { machine in
            let old = machine.verdict
            machine.step(observation)
            fenced.store(machine.verdict.isSelfFenced, ordering: .relaxed)
            return (old, machine.verdict)
        }
    }

    /// A fetch changes no verdict before the next tick.
    package func noteFetch(by follower: BrokerID, isReceiving: Bool) {
        machine.withLock { $0.step(isReceiving ? .receiving(follower) : .fetch(by: follower)) }
    }

    func welcomes(_ broker: BrokerID) -> Bool { machine.withLock { $0.verdict.welcomes(broker) } }

    /// Replaces what the health check is told of threads and descriptors.
    package func report(_ troubles: [BrokerTrouble]) { state.withLock { $0.troubles = troubles } }

    package var troubles: [BrokerTrouble] {
        state.withLock { $0.troubles } + (isSelfFenced ? [BrokerTrouble(.selfFenced, "")] : [])
            + verdict.brokenLinks.map { BrokerTrouble(.unreachableBroker, "", Int64($0.rawValue)) }
    }

    /// No replica has some records of the partition, and consumers skip them from now on.
    func noteLoss(in partition: Partition) {
        state.withLock { $0.losses[partition.id] = partition.topicID }
    }

    /// The partitions of `noteLoss` that this broker still has, in order. It forgets the others.
    package func losses(among replica: (TopicPartition) -> Partition?) -> [TopicPartition] {
        let all = state.withLock { $0.losses }
        let gone = all.filter { id, topic in replica(id)?.topicID != topic }
        state.withLock { for id in gone.keys { $0.losses[id] = nil } }
        return all.keys.filter { gone[$0] == nil }.sorted()
    }
}

extension PartitionImage {
    /// Whether a clean election could take the partition from this broker.
    package func hasSuccessor(of broker: BrokerID) -> Bool {
        (isr + eligibleLeaderReplicas).contains { $0 != broker }
    }
}
