internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension StreamsGroupHeartbeatResponse: RefusableResponse {}

extension StreamsGroupHeartbeatRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<StreamsGroupHeartbeatResponse> {
        guard access.allows(.read, .group(groupId)) else {
            return .refused(.error(.groupAuthorizationFailed))
        }
        let topics = (topology?.subtopologies ?? []).flatMap { part -> [String] in
            let created = (part.repartitionSourceTopics + part.stateChangelogTopics).map(\.name)
            return part.sourceTopics + part.repartitionSinkTopics + created
        }
        return access.mayDescribe(topics: topics)
            ? .allowed : .refused(.error(.topicAuthorizationFailed))
    }
}

extension StreamsGroupDescribeRequest: GuardedRequest {
    mutating func restrict(to access: Access) -> Verdict<StreamsGroupDescribeResponse> {
        access.restrictDescription(of: &groupIds, withOperations: includeAuthorizedOperations) {
            ($0.topology?.subtopologies ?? []).flatMap { part -> [String] in
                (part.stateChangelogTopics + part.repartitionSourceTopics).map(\.name)
                    + part.sourceTopics + part.repartitionSinkTopics
            }
        }
    }
}

extension Access {
    /// Those of the topics that the client may not create.
    func topicsNotToCreate(_ names: [String]) -> [String] {
        allows(.create, .cluster) ? [] : names.filter { !allows(.create, .topic($0)) }
    }
}
