internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension JoinGroupRequest: GroupMemberRequest {}
extension SyncGroupRequest: GroupMemberRequest {}
extension HeartbeatRequest: GroupMemberRequest {}
extension LeaveGroupRequest: GroupMemberRequest {}

extension JoinGroupResponse: RefusableResponse {}
extension SyncGroupResponse: RefusableResponse {}
extension HeartbeatResponse: RefusableResponse {}
extension LeaveGroupResponse: RefusableResponse {}
extension ConsumerGroupHeartbeatResponse: RefusableResponse {}

extension ConsumerGroupHeartbeatRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ConsumerGroupHeartbeatResponse> {
        guard access.allows(.read, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        // A pattern is never refused: the coordinator leaves out what the client may not describe.
        let mayHaveTopics = (subscribedTopicNames ?? []).allSatisfy {
            access.allows(.describe, .topic($0))
        }
        return mayHaveTopics ? .allowed : .refused(.error(.topicAuthorizationFailed))
    }
}

extension OffsetCommitRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<OffsetCommitResponse> {
        let mayHaveGroup = access.allows(.read, .group(groupId))
        let code = mayHaveGroup ? ErrorCode.topicAuthorizationFailed : .groupAuthorizationFailed
        let refused =
            mayHaveGroup
            ? access.takeRefused(from: &topics, .read) { access.topic($0.name, $0.topicId) }
            : topics
        let answers = refused.map { topic in
            var answer = OffsetCommitResponse.OffsetCommitResponseTopic()
            (answer.name, answer.topicId) = (topic.name, topic.topicId)
            answer.partitions = topic.partitions.messages { part, asked in
                (part.partitionIndex, part.errorCode) = (asked.partitionIndex, code.rawValue)
            }
            return answer
        }
        if !mayHaveGroup { return .refused(.with { $0.topics = answers }) }
        return answers.isEmpty ? .allowed : .partly { $0.topics += answers }
    }
}

extension OffsetFetchRequest: GuardedRequest {
    /// What is not allowed to be seen is left out where all is asked for, else refused.
    mutating func restrict(to access: Access) -> Verdict<OffsetFetchResponse> {
        // Before version 8 there is one group, and no list.
        if groups.isEmpty, !access.allows(.describe, .group(groupId)) {
            var response = OffsetFetchResponse.error(.groupAuthorizationFailed)
            // Before version 2 only partitions have a code.
            response.topics = Self.refusals(topics ?? [], .groupAuthorizationFailed)
            return .refused(response)
        }
        // A client that names a topic gets an error for it. Otherwise it would reset its offsets.
        let ofOne = refuseTopics(access)
        let refused = access.takeRefused(from: &groups, .describe) { .group($0.groupId) }
        let ofGroups = Dictionary(
            groups.indices.map { (groups[$0].groupId.exact, refuseTopics(of: $0, access)) }
        ) { first, _ in first }
        let answers = refused.map { asked in
            var answer = OffsetFetchResponse.OffsetFetchResponseGroup()
            answer.groupId = asked.groupId
            answer.errorCode = ErrorCode.groupAuthorizationFailed.rawValue
            return answer
        }
        return .partly { response in
            response.topics.removeAll { !access.allows(.describe, .topic($0.name)) }
            for index in response.groups.indices {
                response.groups[index].topics.removeAll { topic in
                    access.topic(topic.name, topic.topicId).map { !access.allows(.describe, $0) }
                        ?? false
                }
            }
            response.topics += ofOne
            for index in response.groups.indices {
                response.groups[index].topics += ofGroups[response.groups[index].groupId] ?? []
            }
            response.groups += answers
        }
    }

    private mutating func refuseTopics(
        _ access: Access
    ) -> [OffsetFetchResponse.OffsetFetchResponseTopic] {
        guard var named = topics else { return [] }
        defer { topics = named }
        let refused = access.takeRefused(from: &named, .describe) { .topic($0.name) }
        return Self.refusals(refused, .topicAuthorizationFailed)
    }

    private static func refusals(_ topics: [OffsetFetchRequestTopic], _ code: ErrorCode)
        -> [OffsetFetchResponse.OffsetFetchResponseTopic]
    {
        topics.messages { answer, asked in
            answer.name = asked.name
            answer.partitions = asked.partitionIndexes.messages { part, index in
                (part.partitionIndex, part.committedOffset) = (index, -1)
                part.errorCode = code.rawValue
            }
        }
    }

    private mutating func refuseTopics(
        of group: Int, _ access: Access
    ) -> [OffsetFetchResponse.OffsetFetchResponseTopics] {
        guard var named = groups[group].topics else { return [] }
        defer { groups[group].topics = named }
        let refused = access.takeRefused(from: &named, .describe) {
            access.topic($0.name, $0.topicId)
        }
        return refused.messages { answer, asked in
            (answer.name, answer.topicId) = (asked.name, asked.topicId)
            answer.partitions = asked.partitionIndexes.messages { part, index in
                (part.partitionIndex, part.committedOffset) = (index, -1)
                part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
            }
        }
    }
}
extension OffsetFetchResponse: RefusableResponse {}

extension OffsetDeleteRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<OffsetDeleteResponse> {
        guard access.allows(.delete, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        return access.restrict(
            &topics, to: .read, on: { .topic($0.name) }, results: \.topics,
            deny: { answer, topic in
                answer.name = topic.name
                answer.partitions = topic.partitions.messages { part, asked in
                    part.partitionIndex = asked.partitionIndex
                    part.errorCode = ErrorCode.topicAuthorizationFailed.rawValue
                }
            })
    }
}
extension OffsetDeleteResponse: RefusableResponse {}

// MARK: For operators

extension DescribeGroupsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DescribeGroupsResponse> {
        let answers = access.takeRefused(from: &groups, .describe) { .group($0) }.map { id in
            var answer = DescribeGroupsResponse.DescribedGroup()
            answer.groupId = id
            answer.errorCode = ErrorCode.groupAuthorizationFailed.rawValue
            return answer
        }
        let ofGroups = includeAuthorizedOperations
        if answers.isEmpty, !ofGroups { return .allowed }
        return .partly { response in
            for index in response.groups.indices where ofGroups {
                response.groups[index].authorizedOperations = access.allowed(
                    among: AuthorizedOperations.group, .group(response.groups[index].groupId))
            }
            response.groups += answers
        }
    }
}

extension ConsumerGroupDescribeRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<ConsumerGroupDescribeResponse> {
        access.restrictDescription(of: &groupIds, withOperations: includeAuthorizedOperations) {
            $0.members.flatMap { member in
                member.subscribedTopicNames
                    + (member.assignment.topicPartitions + member.targetAssignment.topicPartitions)
                    .map(\.topicName)
            }
        }
    }
}

extension ListGroupsRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ListGroupsResponse> {
        let seesAll = access.allows(.describe, .cluster)
        if seesAll, !includeTroubles { return .allowed }
        return .partly { response in
            if !seesAll {
                response.groups.removeAll { !access.allows(.describe, .group($0.groupId)) }
                response.troubles.removeAll { !access.allows(.describe, .group($0.groupId)) }
            }
            for (index, trouble) in response.troubles.enumerated()
            where !trouble.deadLetterTopic.isEmpty
                && !access.allows(.describe, .topic(trouble.deadLetterTopic))
            {
                response.troubles[index].deadLetterTopic = "?"
                response.troubles[index].reason = "its dead-letter topic is unusable"
            }
        }
    }
}

extension DeleteGroupsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DeleteGroupsResponse> {
        access.restrict(
            &groupsNames, to: .delete, on: { .group($0) }, results: \.results,
            deny: {
                ($0.groupId, $0.errorCode) = ($1, ErrorCode.groupAuthorizationFailed.rawValue)
            })
    }
}

extension FindCoordinatorRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<FindCoordinatorResponse> {
        let (wish, code): (AccessOperation, ErrorCode) =
            switch keyType {
            case 1: (.describe, .transactionalIdAuthorizationFailed)
            case 2: (.clusterAction, .clusterAuthorizationFailed)
            default: (.describe, .groupAuthorizationFailed)
            }
        let type = keyType
        func resource(_ key: String) -> AccessResource {
            type == 1 ? .transactionalID(key) : type == 2 ? .cluster : .group(key)
        }
        // Before version 4 there is one key, and no list.
        if coordinatorKeys.isEmpty, !access.allows(wish, resource(key)) {
            return .refused(.with { ($0.errorCode, $0.nodeId, $0.port) = (code.rawValue, -1, -1) })
        }
        let answers = access.takeRefused(from: &coordinatorKeys, wish, resource).map { key in
            var answer = FindCoordinatorResponse.Coordinator()
            (answer.key, answer.errorCode) = (key, code.rawValue)
            (answer.nodeId, answer.port) = (-1, -1)
            return answer
        }
        if answers.isEmpty { return .allowed }
        // Asking makes the coordinators' topics.
        if coordinatorKeys.isEmpty {
            return .refused(.with { $0.coordinators = answers })
        }
        return .partly { $0.coordinators += answers }
    }
}
