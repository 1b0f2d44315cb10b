internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ShareGroupHeartbeatResponse: RefusableResponse {}
extension AlterShareGroupOffsetsResponse: RefusableResponse {}
extension DeleteShareGroupOffsetsResponse: RefusableResponse {}

private let groupDenied = ErrorCode.groupAuthorizationFailed.rawValue
private let topicDenied = ErrorCode.topicAuthorizationFailed.rawValue

extension ShareGroupHeartbeatRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ShareGroupHeartbeatResponse> {
        guard access.allows(.read, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        return access.mayDescribe(topics: subscribedTopicNames ?? [])
            ? .allowed : .refused(.error(.topicAuthorizationFailed))
    }
}

extension ShareGroupDescribeRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<ShareGroupDescribeResponse> {
        access.restrictDescription(of: &groupIds, withOperations: includeAuthorizedOperations) {
            $0.members.flatMap {
                $0.subscribedTopicNames + $0.assignment.topicPartitions.map(\.topicName)
            }
        }
    }
}

extension DescribeShareGroupOffsetsRequest: GuardedRequest {
    private typealias Group = Response.DescribeShareGroupOffsetsResponseGroup
    private typealias Topic = Response.DescribeShareGroupOffsetsResponseTopic

    /// A forbidden topic gets an error if the request names it, and is left out otherwise.
    mutating func restrict(to access: Access) -> Verdict<DescribeShareGroupOffsetsResponse> {
        let deniedGroups: [Group] =
            access.takeRefused(from: &groups, .describe) { .group($0.groupId) }
            .messages { ($0.groupId, $0.errorCode) = ($1.groupId, groupDenied) }
        var deniedTopics: [ExactString: [Topic]] = [:]
        for (index, group) in groups.enumerated() {
            guard var named = group.topics else { continue }
            let denied = access.takeRefused(from: &named, .describe) { .topic($0.topicName) }
            groups[index].topics = named
            deniedTopics[group.groupId, default: []] += denied.messages {
                (result: inout Topic, topic) in
                result.topicName = topic.topicName
                result.partitions = topic.partitions.messages {
                    ($0.partitionIndex, $0.startOffset, $0.errorCode) = ($1, -1, topicDenied)
                }
            }
        }
        return .partly { [deniedTopics] response in
            for (index, group) in response.groups.enumerated() where group.errorCode == 0 {
                response.groups[index].topics =
                    group.topics.filter { access.allows(.describe, .topic($0.topicName)) }
                    + (deniedTopics[group.groupId] ?? [])
            }
            response.groups += deniedGroups
        }
    }
}

extension AlterShareGroupOffsetsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<AlterShareGroupOffsetsResponse> {
        guard access.allows(.read, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        return access.restrict(
            &topics, to: .read, on: { .topic($0.topicName) }, results: \.responses,
            deny: { result, topic in
                result.topicName = topic.topicName
                result.partitions = topic.partitions.messages {
                    ($0.partitionIndex, $0.errorCode) = ($1.partitionIndex, topicDenied)
                }
            })
    }
}

extension DeleteShareGroupOffsetsRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<DeleteShareGroupOffsetsResponse> {
        guard access.allows(.delete, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        return access.restrict(
            &topics, to: .read, on: { .topic($0.topicName) }, results: \.responses,
            deny: { ($0.topicName, $0.errorCode) = ($1.topicName, topicDenied) })
    }
}

extension ResendShareRecordsRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ResendShareRecordsResponse> {
        guard access.allows(.read, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        let isAllowed =
            access.allows(.read, .topic(topic))
            // A letter may name any record of a target, and the broker then reads that.
            && targets.allSatisfy {
                access.allows(.write, .topic($0)) && access.allows(.read, .topic($0))
            }
        return isAllowed ? .allowed : .refused(.error(.topicAuthorizationFailed))
    }
}
