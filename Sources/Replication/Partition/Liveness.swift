package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol
package import Synchronization

/// What this broker knows of its own condition and of its links, apart from the metadata.
///
/// Callable from any thread. It takes no other lock, so a thread that hangs cannot hold it up.
package final class Liveness: Sendable {
    /// Why other brokers may lead this one's partitions without its knowing.
    package enum Doubt: Sendable {
        case cutOff, stalled
        /// Every other broker refuses connections, so they have probably ended.
        case alone
        /// It is stalled, and the controller has fenced it. While it is only `stalled`, it keeps the partitions that need it.
        case fenced
    }

    private struct State {
        var doubts: Set<Doubt> = []
        var troubles: [BrokerTrouble] = []
        /// For each follower that should fetch, the ticks since it did.
        var followers: [BrokerID: Int] = [:]
        var unreachable: Set<BrokerID> = []
        var onProbation: Set<BrokerID> = []
        /// The partitions that have given up records, with their topics' ids.
        var losses: [TopicPartition: TopicID] = [:]
    }

    package static let selfFencedReason =
        "this broker has fenced itself, and the client must find the new leader"

    /// How long the broker has to wait for its slowest disk or thread.
    package let waitSeconds = Atomic<Int32>(0)
    /// Whether it has been in touch with the active controller in the last second.
    package let hasController = Atomic(false)
    private let fenced = Atomic(false)
    private let state = Guarded(State())
    /// How long it has lately had to wait for its slowest part, on average.
    package let meanWaitMilliseconds = Atomic<Int64>(0)
    let acceptedSets = Guarded(AcceptedInSyncSets())
    private let unsteadyLinks = Guarded(Set<BrokerID>())

    package init() {}

    // MARK: This broker

    /// The broker's own waits can explain a late Fetch.
    package var hasWaitedLately: Bool { meanWaitMilliseconds.load(ordering: .relaxed) >= 100 }

    /// The broker sends writers elsewhere.
    @inline(__always) package var isSelfFenced: Bool { fenced.load(ordering: .relaxed) }

    /// It also sends readers elsewhere that have read everything.
    @inline(__always) package var movesReaders: Bool {
        isSelfFenced && state.withLock { $0.doubts != [.alone] }
    }

    /// It has fenced itself for no other reason than a stall, so the controller has not fenced it.
    var isOnlyStalled: Bool { state.withLock { $0.doubts == [.stalled] } }

    /// Returns whether this has changed `isSelfFenced`.
    package func set(_ doubt: Doubt, _ holds: Bool) -> Bool {
        state.withLock { state in
            if holds { state.doubts.insert(doubt) } else { state.doubts.remove(doubt) }
            let isFenced = !state.doubts.isEmpty
            return fenced.exchange(isFenced, ordering: .relaxed) != isFenced
        }
    }

    /// Replaces what the health check is told of threads and descriptors.
    package func report(_ troubles: [BrokerTrouble]) { state.withLock { $0.troubles = troubles } }

    package var troubles: [BrokerTrouble] {
        let unsteady = unsteadyLinks.withLock { $0 }
        return state.withLock { state in
            state.troubles + (isSelfFenced ? [BrokerTrouble(.selfFenced, "")] : [])
                + state.unreachable.union(unsteady).sorted().map {
                    BrokerTrouble(.unreachableBroker, "", Int64($0.rawValue))
                }
        }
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

    // MARK: Other brokers

    package func noteFetch(by follower: BrokerID) { state.withLock { $0.followers[follower]? = 0 } }

    /// Counts one tick for the followers that should fetch, and forgets all others.
    ///
    /// - Returns: the ticks since each one fetched.
    func tick(expecting followers: Set<BrokerID>) -> [BrokerID: Int] {
        state.withLock { state in
            let before = state.followers
            state.followers = Dictionary(
                uniqueKeysWithValues: followers.map { ($0, (before[$0] ?? 0) + 1) })
            return state.followers
        }
    }

    func hasFetchedSinceTick(anyOf followers: Set<BrokerID>) -> Bool {
        state.withLock { state in followers.contains { state.followers[$0] == 0 } }
    }

    /// Replaces the followers that are on probation (`FollowerHistory`), and returns the new ones.
    func putOnProbation(_ followers: Set<BrokerID>) -> Set<BrokerID> {
        state.withLock { followers.subtracting(exchange(&$0.onProbation, with: followers)) }
    }

    /// Replaces the followers that the health check is told are unreachable, although their links are up now and then.
    func reportUnsteadyLinks(to followers: Set<BrokerID>) {
        unsteadyLinks.withLock { $0 = followers }
    }

    /// Whether a follower may join in-sync sets that can do without it. One that is on probation would hold up
    /// commits, and one that this broker cannot reach could not lead.
    func welcomes(_ broker: BrokerID) -> Bool {
        state.withLock { !$0.unreachable.contains(broker) && !$0.onProbation.contains(broker) }
    }

    func note(_ broker: BrokerID, isReached: Bool) {
        state.withLock { state in
            if isReached {
                state.unreachable.remove(broker)
            } else {
                state.unreachable.insert(broker)
            }
        }
    }
}

extension PartitionImage {
    /// Whether a clean election could take the partition from this broker.
    package func hasSuccessor(of broker: BrokerID) -> Bool {
        (isr + eligibleLeaderReplicas).contains { $0 != broker }
    }
}
