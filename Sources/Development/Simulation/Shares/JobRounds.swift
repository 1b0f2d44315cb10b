internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A second share group with one member, which is created, works off a topic and is deleted, round after round.
///
/// A round has a new topic, which is created after the member has subscribed to it. Or it takes the last round's
/// topic, and sets the new group's offset to 0. The topic may be compacted, or have a short retention.
///
/// States: *joining*; *working*, until the group's start offset has passed the last job; *deleting* the group;
/// *finished*. `JobList` audits each start offset that the group reports. Requests are in `JobRounds+Work.swift`.
///
/// `@unchecked Sendable`: see `SideClient`.
final class JobRounds: SideClient, @unchecked Sendable {
    static let group = "rounds"
    /// For the brokers.
    static let settings = [
        "log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=2097152",
        "log.retention.check.interval.ms=300", "log.initial.task.delay.ms=100",
    ]

    var jobs = JobList("", .none)
    var topicID: TopicID?
    var batchesLeft = 0
    /// From where the jobs are due; nil if the group may have started anywhere, and has delivered nothing yet.
    var firstDue: Int64?
    private(set) var isFinished = false
    private(set) var startOffset: Int64 = -1
    private let topicSettings: [(String, String)]
    private var round = 0
    private var memberEpoch: Int32 = 0
    private var isFinishing = false
    /// From the subscription to a new topic until its assignment.
    private var awaitsTopic = false
    /// A DeleteGroups without a response may yet delete a later group.
    private var mayBeDeletedLate = false

    var memberID: String { "worker-\(round)" }

    init(topicSettings: [(String, String)], in scene: ClusterScene, seed: UInt64) {
        self.topicSettings = topicSettings
        super.init("rounds", pace: 20...150, in: scene, seed: seed)
    }

    /// Ends after the round that is under way.
    func finish() { isFinishing = true }

    override func step() {
        let settings = [
            ("share.record.lock.duration.ms", "1000"), ("share.retry.backoff.ms", "50"),
            ("errors.deadletterqueue.topic.name", JobList.deadLetterTopic),
        ]
        let request = IncrementalAlterConfigsRequest(group: Self.group, settings)
        link.askAnyone(request, version: 1) { [self] result in
            guard succeeded(try? result.get().responses.first?.errorCode, "configuring") else {
                return stepLater()
            }
            create(JobList.deadLetterTopic, [("errors.deadletterqueue.group.enable", "true")]) {
                [self] in awaitSettings()
            }
        }
    }

    /// A leader that does not know the group's settings yet would drop a rejected job.
    private func awaitSettings() {
        let group = ConfigResource(.group, Self.group)
        let isKnown = scene.nodes.allSatisfy {
            $0.image?.configuration(of: group).settings.isEmpty == false
        }
        if isKnown { beginRound() } else { later { [self] in awaitSettings() } }
    }

    func later(_ next: @escaping @Sendable () -> Void) { link.later(20...150, next) }

    private func create(
        _ name: String, _ settings: [(String, String)], then next: @escaping @Sendable () -> Void
    ) {
        let request = CreateTopicsRequest(
            name, partitions: 1, replicas: scene.nodes.count,
            configuration: settings + topicSettings)
        link.askAnyone(request, version: 5) { [self] result in
            let code = try? result.get().topics.first?.errorCode
            if code == ErrorCode.topicAlreadyExists.rawValue
                || succeeded(code, "CreateTopics", allowing: [.invalidReplicationFactor])
            {
                return next()
            }
            later { [self] in create(name, settings, then: next) }
        }
    }

    // MARK: The group

    func term(of partition: PartitionImage?) -> LeaderTerm? {
        guard let partition,
            let node = scene.nodes.first(where: { $0.id == partition.leader.rawValue })
        else { return nil }
        return LeaderTerm(node: node.id, run: node.runs, epoch: partition.leaderEpoch)
    }

    private var coordinator: LeaderTerm? { term(of: partition("__consumer_offsets")) }

    private func askCoordinator<Request: RequestMessage>(
        _ request: Request, version: Int16, _ done: @escaping (Request.Response?) -> Void
    ) {
        link.ask(Int32(coordinator?.node ?? -1), request, version: version) { done(try? $0.get()) }
    }

    private func beginRound() {
        isFinished = isFinishing
        if isFinished { return }
        round += 1
        (memberEpoch, topicID, startOffset, batchesLeft) = (0, nil, -1, 2 + random.below(8))
        firstDue = mayBeDeletedLate ? nil : 0
        if round > 1, random.chance(2) {
            (jobs.accepted, jobs.rejected) = ([], [])
            return resetOffset()
        }
        jobs = JobList("jobs-\(round)", JobList.Cleanup.allCases[random.below(3)])
        subscribe()
    }

    private func subscribe() {
        awaitsTopic = false
        heartbeat { [self] hasSucceeded in
            guard hasSucceeded else { return later { [self] in subscribe() } }
            scene.trace?(.info, "round \(round) has \(jobs.topic), with cleanup \(jobs.cleanup)")
            awaitsTopic = true
            create(jobs.topic, jobs.settings) { [self] in work() }
        }
    }

    private func resetOffset() {
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = (Self.group, [.init()])
        (request.topics[0].topicName, request.topics[0].partitions) = (jobs.topic, [.init()])
        askCoordinator(request, version: 0) { [self] response in
            let codes = [
                response?.errorCode, response?.responses.first?.partitions.first?.errorCode,
            ]
            scene.trace?(.info, "round \(round) has \(jobs.topic) again: \(codes)")
            if codes == [0, 0] { work() } else { later { [self] in resetOffset() } }
        }
    }

    /// Joins again if it has been fenced.
    func heartbeat(_ done: @escaping (_ hasSucceeded: Bool) -> Void) {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (
            Self.group, memberID, memberEpoch
        )
        request.subscribedTopicNames = [jobs.topic]
        askCoordinator(request, version: 1) { [self] response in
            let fencing: [ErrorCode] = [.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound]
            guard succeeded(response?.errorCode, "a heartbeat", allowing: fencing), let response
            else {
                memberEpoch = 0
                // The member may have been removed, and an empty group forgets its subscription.
                if awaitsTopic { firstDue = nil }
                return done(false)
            }
            memberEpoch = response.memberEpoch
            if let id = response.assignment?.topicPartitions.first?.topicId {
                topicID = id
                awaitsTopic = false
            }
            done(true)
        }
    }

    /// Audits what the group has passed, and then works on or ends the round.
    func describe() {
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [.init()]
        (request.groups[0].groupId, request.groups[0].topics) = (Self.group, nil)
        askCoordinator(request, version: 1) { [self] response in
            let found = response?.groups.first?.topics.first { $0.topicName == jobs.topic }
            jobs.noteLogStart(on: scene.nodes)
            if let start = found?.partitions.first?.startOffset, start > startOffset, topicID != nil
            {
                startOffset = start
                if let firstDue, firstDue < start {
                    jobs.audit(passed: firstDue..<start, in: scene)
                }
            }
            later { [self] in batchesLeft == 0 && startOffset >= jobs.end ? deleteGroup() : work() }
        }
    }

    private func deleteGroup() {
        var leave = ShareGroupHeartbeatRequest()
        (leave.groupId, leave.memberId, leave.memberEpoch) = (Self.group, memberID, -1)
        askCoordinator(leave, version: 1) { [self] left in
            guard left != nil else { return later { [self] in deleteGroup() } }
            var request = DeleteGroupsRequest()
            request.groupsNames = [Self.group]
            askCoordinator(request, version: 2) { [self] response in
                if response == nil { mayBeDeletedLate = true }
                let code = response?.results.first?.errorCode
                guard
                    code == ErrorCode.groupIdNotFound.rawValue
                        || succeeded(code, "DeleteGroups", allowing: [.nonEmptyGroup])
                else { return later { [self] in deleteGroup() } }
                progress += 1
                beginRound()
            }
        }
    }
}
