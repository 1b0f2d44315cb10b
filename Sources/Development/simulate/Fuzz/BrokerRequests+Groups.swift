internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension BrokerRequests {
    private static let group = "group"

    /// Requests of a group's members, of consumers without a group, and of operators.
    var groups: [any RequestMessage] {
        membership + offsets + administration + shareGroups + streamsGroups
    }

    private var membership: [any RequestMessage] {
        var protocolEntry = JoinGroupRequest.JoinGroupRequestProtocol()
        protocolEntry.name = "range"
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = [name]
        protocolEntry.metadata = subscription.versionPrefixed(3)
        var join = JoinGroupRequest()
        join.groupId = Self.group
        join.sessionTimeoutMs = 6000
        join.rebalanceTimeoutMs = 6000
        join.protocolType = "consumer"
        join.protocols = [protocolEntry]
        var named = join
        named.groupInstanceId = "instance"
        var assignment = SyncGroupRequest.SyncGroupRequestAssignment()
        assignment.memberId = "instance-1"
        var sync = SyncGroupRequest()
        sync.groupId = Self.group
        sync.generationId = 1
        sync.memberId = "instance-1"
        sync.assignments = [assignment]
        var heartbeat = HeartbeatRequest()
        heartbeat.groupId = Self.group
        heartbeat.memberId = "instance-1"
        heartbeat.generationId = 1
        var leaving = LeaveGroupRequest.MemberIdentity()
        leaving.groupInstanceId = "instance"
        var leave = LeaveGroupRequest()
        leave.groupId = Self.group
        leave.memberId = "instance-1"
        leave.members = [leaving]
        return [join, named, sync, heartbeat, leave]
    }

    private var offsets: [any RequestMessage] {
        var committed = OffsetCommitRequest.OffsetCommitRequestPartition()
        committed.committedOffset = 1
        committed.committedMetadata = "note"
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = name
        topic.topicId = topicID
        topic.partitions = [committed]
        var commit = OffsetCommitRequest()
        commit.groupId = "alone"
        commit.topics = [topic]
        var old = OffsetFetchRequest.OffsetFetchRequestTopic()
        old.name = name
        old.partitionIndexes = [0, 1]
        var new = OffsetFetchRequest.OffsetFetchRequestTopics()
        new.name = name
        new.topicId = topicID
        new.partitionIndexes = [0, 1]
        var asked = OffsetFetchRequest.OffsetFetchRequestGroup()
        asked.groupId = "alone"
        asked.topics = [new]
        var every = asked
        every.topics = nil
        var fetch = OffsetFetchRequest()
        fetch.groupId = "alone"
        fetch.topics = [old]
        fetch.groups = [asked, every]
        var deleted = OffsetDeleteRequest.OffsetDeleteRequestTopic()
        deleted.name = name
        deleted.partitions = [.init()]
        var deletion = OffsetDeleteRequest()
        deletion.groupId = "alone"
        deletion.topics = [deleted]
        return [commit, fetch, deletion]
    }

    private var administration: [any RequestMessage] {
        var find = FindCoordinatorRequest()
        find.key = Self.group
        find.coordinatorKeys = [Self.group, "alone"]
        var describe = DescribeGroupsRequest()
        describe.groups = [Self.group, "alone"]
        var list = ListGroupsRequest()
        list.statesFilter = ["Stable", "Empty"]
        var deletion = DeleteGroupsRequest()
        deletion.groupsNames = [Self.group, "alone"]
        return [find, describe, list, deletion]
    }

    private var streamsGroups: [any RequestMessage] {
        var part = StreamsGroupHeartbeatRequest.Subtopology()
        (part.subtopologyId, part.sourceTopics) = ("0", [name])
        part.copartitionGroups = [.with { $0.sourceTopics = [0] }]
        var join = StreamsGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.rebalanceTimeoutMs) = ("application", "member", 1_000)
        (join.activeTasks, join.standbyTasks, join.warmupTasks) = ([], [], [])
        var leave = join
        leave.memberEpoch = -1
        (join.topology, join.userEndpoint) = (.with { $0.subtopologies = [part] }, .init())
        return [join, StreamsGroupDescribeRequest.with { $0.groupIds = [join.groupId] }, leave]
    }

    private var shareGroups: [any RequestMessage] {
        var join = ShareGroupHeartbeatRequest()
        (join.groupId, join.memberId, join.subscribedTopicNames) = ("workers", "member", [name])
        var leave = join
        leave.memberEpoch = -1
        var describe = ShareGroupDescribeRequest()
        describe.groupIds = [join.groupId, Self.group]
        var alter = AlterShareGroupOffsetsRequest()
        (alter.groupId, alter.topics) = (join.groupId, [.init()])
        (alter.topics[0].topicName, alter.topics[0].partitions) = (name, [.init()])
        var offsets = DescribeShareGroupOffsetsRequest()
        offsets.groups = [.init()]
        (offsets.groups[0].groupId, offsets.groups[0].topics) = (join.groupId, nil)
        var deletion = DeleteShareGroupOffsetsRequest()
        (deletion.groupId, deletion.topics) = (join.groupId, [.init()])
        deletion.topics[0].topicName = name
        var resend = ResendShareRecordsRequest()
        (resend.groupId, resend.topic, resend.targets) = (join.groupId, name, [name])
        resend.action = ResendAction.resendLetters.rawValue
        return [join, describe, leave, alter, offsets, resend, deletion]
    }
}
