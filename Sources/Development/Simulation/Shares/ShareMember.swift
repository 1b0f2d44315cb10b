internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A process in a share group. It sends heartbeats, and has a `ShareSession` with each node. Now and then it leaves
/// or dies without a word, and joins again under a new id.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ShareMember: SideClient, @unchecked Sendable {
    static let sessionMilliseconds = 3000

    let ledger: ShareLedger
    /// No more mishaps, and no more dawdling.
    var isSteady = false
    private(set) var topicID = UUID128.zero
    private var (memberID, epoch) = ("", Int32(0))
    /// The last heartbeat failed, and its response may have had an assignment.
    private var wantsAssignment = false
    private var assigned: [Int] = []
    /// By partition, as the member saw them last.
    private var leaders: [Int?] = []
    /// Those of its present id are the last ones.
    private var sessions: [ShareSession] = []
    private var joinCount = 0

    init(_ name: String, _ ledger: ShareLedger, in scene: ClusterScene, seed: UInt64) {
        self.ledger = ledger
        super.init(name, pace: 200...800, in: scene, seed: seed)
    }

    override func start() {
        takeNewID()
        super.start()
    }

    override func stop() {
        super.stop()
        for session in sessions { session.stop() }
    }

    /// The assigned partitions that it takes this node to lead.
    func partitions(at node: SimulatedNode) -> [Int] { assigned.filter { leaders[$0] == node.id } }

    func refreshLeaders() {
        leaders = (0..<ledger.rules.partitions).map {
            partition(ShareRules.topic, Int32($0)).map { Int($0.leader.rawValue) }
        }
    }

    private func takeNewID() {
        joinCount += 1
        (memberID, epoch, assigned) = ("\(name)-\(joinCount)", 0, [])
        let habits = ShareHabits(&random)
        sessions += scene.nodes.map {
            ShareSession(memberID, of: self, habits, with: $0, seed: random.next())
        }
    }

    override func step() {
        if isSteady || random.chance(4) { refreshLeaders() }
        let coordinator = scene.nodes.coordinator(of: ShareRules.group)?.leader
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (
            ShareRules.group, memberID, epoch
        )
        if !isSteady, epoch > 0, random.chance(12) {
            let isOrderly = random.chance(2)
            scene.trace?(.info, "\(memberID) \(isOrderly ? "leaves" : "dies")")
            for session in sessions.suffix(scene.nodes.count) { session.end(isOrderly: isOrderly) }
            request.memberEpoch = -1
            if isOrderly { link.ask(coordinator ?? -1, request, version: 1) { _ in } }
            takeNewID()
            return stepLater()
        }
        guard let coordinator else { return createOffsetsTopic() }
        if epoch == 0 || wantsAssignment { request.subscribedTopicNames = [ShareRules.topic] }
        link.ask(coordinator, request, version: 1) { [self] result in
            wantsAssignment = true
            if let response = try? result.get() { take(response) }
            stepLater()
        }
    }

    private func createOffsetsTopic() {
        var request = FindCoordinatorRequest()
        request.key = ShareRules.group
        link.askAnyone(request, version: 3) { [self] _ in stepLater() }
    }

    private func take(_ response: ShareGroupHeartbeatResponse) {
        let fencing: [ErrorCode] = [.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound]
        guard succeeded(response.errorCode, "a heartbeat", allowing: fencing) else {
            if fencing.contains(where: { $0.rawValue == response.errorCode }) {
                (epoch, assigned) = (0, [])
            }
            return
        }
        (epoch, wantsAssignment) = (response.memberEpoch, false)
        guard let given = response.assignment?.topicPartitions else { return }
        topicID = given.first?.topicId ?? topicID
        assigned = given.flatMap(\.partitions).map { Int($0) }.sorted()
        scene.trace?(.debug, "\(memberID) has \(assigned) in epoch \(epoch)")
        refreshLeaders()
        for session in sessions.suffix(scene.nodes.count) { session.start() }
    }
}

/// How one member uses the protocol.
struct ShareHabits {
    let version: Int16
    let isRecordLimit: Bool
    let maxRecords: Int32
    let maxBytes: Int32
    /// Milliseconds between a response and the next request.
    let pace: ClosedRange<Int64>

    init(_ random: inout SeededRandom) {
        version = Int16(1 + random.below(2))
        isRecordLimit = version == 2 && random.chance(2)
        maxRecords = [3, 10, 30, 500][random.below(4)]
        maxBytes = random.chance(4) ? 200 : 1 << 20
        pace = [0...20, 10...150, 50...400][random.below(3)]
    }
}
