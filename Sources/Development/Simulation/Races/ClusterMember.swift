internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a consumer group (KIP-848) that follows its coordinator from node to node. Now and then it leaves
/// or dies, and joins again under a new id.
///
/// It checks that its epoch never goes back, and that it is not given a partition that another member still has.
/// It ignores the responses of a coordinator that has been replaced, because such a node may not know it yet.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ClusterMember: SideClient, @unchecked Sendable {
    /// What the members of the group share.
    final class Group {
        var holds = PartitionHolds()
    }

    static let sessionMilliseconds: Int32 = 4000
    private static let groupID = "members"

    /// No more leaving and dying.
    var isSteady = false
    private(set) var owned: [TopicPartition] = []
    private let group: Group
    private var (memberID, epoch) = ("", Int32(0))
    private var assignment = OwnedPartitions()
    private var joinCount = 0
    /// A heartbeat is still in a lost connection, and may say later that the member has given something up.
    private var hasLostHeartbeat = false
    /// When the first heartbeat since the last accepted response was sent. It may have started a revocation,
    /// and with it the rebalance timeout.
    private var unansweredSince: MonotonicTime?

    init(_ name: String, of group: Group, in scene: ClusterScene, seed: UInt64) {
        self.group = group
        super.init(name, pace: 50...500, in: scene, seed: seed)
    }

    private func forgetMembership() {
        (epoch, owned, assignment, hasLostHeartbeat) = (0, [], OwnedPartitions(), false)
    }

    override func step() {
        guard let term = scene.nodes.coordinator(of: Self.groupID), link.isOpen(to: term.leader)
        else { return stepLater() }
        if !isSteady, random.chance(60) { forgetMembership() }
        if epoch == 0 {
            joinCount += 1
            memberID = "\(name)-\(joinCount)"
        }
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (Self.groupID, memberID, epoch)
        if !isSteady, epoch > 0, random.chance(20) {
            request.memberEpoch = -1
            forgetMembership()
        } else {
            request.rebalanceTimeoutMs = Self.sessionMilliseconds
            request.subscribedTopicNames = [LongPoller.topic]
            request.topicPartitions = assignment.told
        }
        group.holds.release(allBut: owned, by: memberID)
        let (sent, isLeaving) = (scene.agenda.now, request.memberEpoch < 0)
        unansweredSince = unansweredSince ?? sent
        link.ask(term.leader, request, version: 1) { [self] result in
            defer { stepLater() }
            if isLeaving { return }
            guard let response = try? result.get() else {
                hasLostHeartbeat =
                    epoch > 0 && (hasLostHeartbeat || scene.judge.excuse(.lostHeartbeat))
                return
            }
            let isReplaced = term != scene.nodes.coordinator(of: Self.groupID)
            if scene.judge.excuse(.deposedCoordinatorHeartbeat, if: isReplaced) { return }
            take(response, sent: sent)
        }
    }

    private func take(_ response: ConsumerGroupHeartbeatResponse, sent: MonotonicTime) {
        let fencing: [ErrorCode] = [.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound]
        if fencing.contains(where: { $0.rawValue == response.errorCode }) {
            group.holds.release(allBut: [], by: memberID)
            return forgetMembership()
        }
        guard succeeded(response.errorCode, "a heartbeat") else { return }
        scene.judge.require(
            response.memberEpoch >= epoch,
            "the epoch of \(memberID) goes back from \(epoch) to \(response.memberEpoch)")
        epoch = response.memberEpoch
        progress += 1
        let (before, firstSent) = (owned, unansweredSince.take() ?? sent)
        if let given = response.assignment {
            assignment = OwnedPartitions(given)
            owned = given.topicPartitions.flatMap(\.partitions).sorted().map {
                TopicPartition(topic: LongPoller.topic, partition: PartitionIndex($0))
            }
        }
        if hasLostHeartbeat { return }
        let isRevoking = !before.allSatisfy(owned.contains)
        let end = (isRevoking ? firstSent : sent).adding(
            milliseconds: Int64(Self.sessionMilliseconds))
        let taken = group.holds.give(owned, to: memberID, until: end, now: scene.agenda.now)
        for (partition, holder) in taken {
            scene.judge.accuse("\(partition) was given to \(memberID), and \(holder) still has it")
        }
    }
}
