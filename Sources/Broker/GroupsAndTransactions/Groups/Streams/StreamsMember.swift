internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a streams group: one thread of an instance of the application.
struct StreamsMember: Sendable {
    let id: String
    var profile = StreamsProfile()
    var state = StreamsMemberState.joining
}

/// What a member says of itself (record type 19).
struct StreamsProfile: Equatable, Sendable {
    /// Where an instance serves interactive queries.
    struct Endpoint: Hashable, Sendable {
        let host: ExactString
        let port: UInt16
    }

    /// Only a later Kafka sets it.
    private(set) var instanceID: ExactString?
    private(set) var rack: ExactString?
    private(set) var client = ShardClient(id: "", host: "")
    /// How long it may take to give up tasks, in milliseconds.
    private(set) var rebalanceTimeout: Int32 = -1
    private(set) var topologyEpoch: Int32 = -1
    /// Members of one process share a state directory.
    private(set) var process: ExactString = ""
    private(set) var endpoint: Endpoint?
    private var tags: [ExactString: ExactString] = [:]

    var sortedTags: [(key: ExactString, value: ExactString)] { tags.sorted { $0.key < $1.key } }

    /// Roughly the memory that it takes.
    var byteCount: Int {
        let texts = [instanceID, rack, client.id.exact, process, endpoint?.host]
        return texts.reduce(0) { $0 + ($1?.text.utf8.count ?? 0) }
            + tags.reduce(0) { $0 + 64 + $1.key.text.utf8.count + $1.value.text.utf8.count }
    }

    /// The profile after a heartbeat, which tells only what changed.
    func updated(by request: StreamsGroupHeartbeatRequest, from client: ShardClient) -> Self {
        var profile = self
        profile.client = client
        profile.rack = request.rackId?.exact ?? rack
        profile.process = request.processId?.exact ?? process
        profile.topologyEpoch = request.topology?.epoch ?? topologyEpoch
        if request.rebalanceTimeoutMs != -1 {
            profile.rebalanceTimeout = request.rebalanceTimeoutMs
        }
        if let given = request.userEndpoint {
            profile.endpoint = Endpoint(host: given.host.exact, port: given.port)
        }
        if let given = request.clientTags {
            profile.tags = Dictionary(given.map { ($0.key.exact, $0.value.exact) }) { $1 }
        }
        return profile
    }
}

extension StreamsProfile {
    init(_ value: StreamsGroupMemberMetadataValue) {
        (instanceID, rack) = (value.instanceId?.exact, value.rackId?.exact)
        client = ShardClient(id: value.clientId, host: value.clientHost)
        (rebalanceTimeout, topologyEpoch) = (value.rebalanceTimeoutMs, value.topologyEpoch)
        process = value.processId.exact
        endpoint = value.userEndpoint.map { Endpoint(host: $0.host.exact, port: $0.port) }
        tags = Dictionary(value.clientTags.map { ($0.key.exact, $0.value.exact) }) { $1 }
    }

    var value: StreamsGroupMemberMetadataValue {
        var value = StreamsGroupMemberMetadataValue()
        (value.instanceId, value.rackId) = (instanceID?.text, rack?.text)
        (value.clientId, value.clientHost) = (client.id, client.host)
        (value.rebalanceTimeoutMs, value.topologyEpoch) = (rebalanceTimeout, topologyEpoch)
        value.processId = process.text
        value.userEndpoint = endpoint.map { own in
            .with { ($0.host, $0.port) = (own.host.text, own.port) }
        }
        value.clientTags = sortedTags.messages { ($0.key, $0.value) = ($1.key.text, $1.value.text) }
        return value
    }
}

/// A task in two roles counts as two, so a member gives up a standby before it runs that task.
typealias StreamsMemberState = MemberState<TaskKind>

/// Record type 22. Its numbers of the states are one higher than those of consumer groups.
extension StreamsMemberState {
    private typealias Stored = StreamsGroupCurrentMemberAssignmentValue.TaskIds

    init(_ value: StreamsGroupCurrentMemberAssignmentValue) {
        let pending = Tasks(
            active: value.activeTasksPendingRevocation,
            standby: value.standbyTasksPendingRevocation,
            warmup: value.warmupTasksPendingRevocation)
        let progress: Progress =
            switch value.state {
            case 1: .stable
            case 2: .revoking(pending: pending)
            default: .waiting
            }
        let epoch = GroupEpoch(value.memberEpoch)
        let active = (value.activeTasks + value.activeTasksPendingRevocation).map {
            (TaskKind(.active, $0.subtopologyId.exact), $0.partitions, $0.assignmentEpochs)
        }
        self.init(
            epoch: epoch, previousEpoch: GroupEpoch(value.previousMemberEpoch),
            assigned: Tasks(
                active: value.activeTasks, standby: value.standbyTasks, warmup: value.warmupTasks),
            progress: progress,
            assignmentEpochs: AssignmentEpochs(active, default: max(epoch, .joining)))
    }

    var value: StreamsGroupCurrentMemberAssignmentValue {
        var value = StreamsGroupCurrentMemberAssignmentValue()
        (value.memberEpoch, value.previousMemberEpoch) = (epoch.rawValue, previousEpoch.rawValue)
        value.state = isRevoking ? 2 : progress == .stable ? 1 : 3
        value.activeTasks = activeWithEpochs(assigned)
        (value.standbyTasks, value.warmupTasks) = (
            assigned.lists(.standby), assigned.lists(.warmup)
        )
        value.activeTasksPendingRevocation = activeWithEpochs(pending)
        value.standbyTasksPendingRevocation = pending.lists(.standby)
        value.warmupTasksPendingRevocation = pending.lists(.warmup)
        return value
    }

    private func activeWithEpochs(_ tasks: Tasks) -> [Stored] {
        // Active tasks sort first.
        zip(tasks.lists(.active) as [Stored], tasks.topics).map { list, tasks in
            var list = list
            list.assignmentEpochs = assignmentEpochs.stored(for: tasks, default: epoch)
            return list
        }
    }
}
