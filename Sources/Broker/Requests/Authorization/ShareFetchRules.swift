internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ShareFetchResponse: RefusableResponse {}
extension ShareAcknowledgeResponse: RefusableResponse {}

extension ShareFetchRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ShareFetchResponse> {
        access.allowsSharing(topics.map(\.topicId), in: groupId)
    }
}

extension ShareAcknowledgeRequest: GuardedRequest {
    func restrict(to access: Access) -> Verdict<ShareAcknowledgeResponse> {
        access.allowsSharing(topics.map(\.topicId), in: groupId)
    }
}

extension Access {
    /// The handlers deny topics themselves: a session's partitions are not in the request, and must be checked
    /// before records are acquired. A denied topic only makes the verdict `partly`, so that it is logged.
    fileprivate func allowsSharing<Response: RefusableResponse>(
        _ topics: [UUID128], in group: String?
    ) -> Verdict<Response> {
        if let group, !allows(.read, .group(group)) {
            return .refused(.error(.groupAuthorizationFailed))
        }
        let isAllowed = topics.allSatisfy { id in topic(nil, id).map { allows(.read, $0) } ?? true }
        return isAllowed ? .allowed : .partly { _ in }
    }
}
