internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Reads all groups' offsets from their coordinators, one partition of `__consumer_offsets` at a time.
/// A partition that cannot be read keeps its groups from the last catalog.
///
/// On the scope's loop.
final class GroupSurvey {
    private let cluster: any KeptCluster
    private let scope: Scope
    private let partitions: [PartitionImage]
    private let done: (Outcome) -> Void
    private var outcome: Outcome
    /// Each of these would cost a timeout for each of its partitions.
    private var silentLeaders: Set<BrokerID> = []

    struct Outcome: Sendable {
        fileprivate let partitionCount: Int
        fileprivate var read: [Catalog.Group] = []
        fileprivate var unread: Set<PartitionIndex> = []

        func groups(fallingBackOn last: Catalog?) -> [Catalog.Group] {
            if unread.isEmpty { return read }
            let kept = (last?.groups ?? []).filter {
                unread.contains(PartitionIndex(coordinating: $0.id, of: partitionCount))
            }
            return read + kept
        }
    }

    static func run(in cluster: any KeptCluster, _ scope: Scope, done: @escaping (Outcome) -> Void)
    {
        GroupSurvey(cluster, scope, done).read(0, [])
    }

    private init(_ cluster: any KeptCluster, _ scope: Scope, _ done: @escaping (Outcome) -> Void) {
        self.cluster = cluster
        self.scope = scope
        self.done = done
        partitions = cluster.image.topic(named: CoordinatorTopic.offsets)?.partitions ?? []
        outcome = Outcome(partitionCount: partitions.count)
    }

    /// - Parameter earlier: the groups on the partition's earlier pages.
    private func read(_ first: Int, _ earlier: [Catalog.Group]) {
        var place = first
        while place < partitions.count, silentLeaders.contains(partitions[place].leader) {
            outcome.unread.insert(partitions[place].index)
            place += 1
        }
        guard place < partitions.count else { return done(outcome) }
        var request = KeeperTaskRequest()
        (request.task, request.group) = (KeeperTask.readOffsets.rawValue, earlier.last?.id)
        (request.topic, request.partition) = (
            CoordinatorTopic.offsets, partitions[place].index.rawValue
        )
        cluster.send(request, scope.callback { [self] in received($0, place, earlier) })
    }

    private func received(_ response: KeeperTaskResponse, _ place: Int, _ earlier: [Catalog.Group])
    {
        guard response.errorCode == 0 else {
            if response.errorCode == ErrorCode.networkException.rawValue {
                silentLeaders.insert(partitions[place].leader)
            }
            outcome.unread.insert(partitions[place].index)
            return read(place + 1, [])
        }
        let groups = earlier + response.groups.map(Catalog.Group.init)
        if response.hasMore, !response.groups.isEmpty { return read(place, groups) }
        outcome.read += groups.filter { !$0.offsets.isEmpty }
        read(place + 1, [])
    }
}

extension Catalog.Group {
    fileprivate init(_ group: KeeperTaskResponse.Group) {
        let offsets = group.offsets.map {
            Catalog.GroupOffset(
                Offset($0.offset), in: PartitionIndex($0.partition), of: $0.topicId,
                metadata: $0.metadata)
        }
        self.init(group.id, offsets)
    }
}
