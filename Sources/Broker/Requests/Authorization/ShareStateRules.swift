internal import ApusGroupsAndTransactions
internal import ApusMetadata
package import ApusWireProtocol

/// Only brokers talk to the share coordinator.
extension ShareStateRequest {
    func restrict(to access: Access) -> Verdict<Response> {
        if access.allows(.clusterAction, .cluster) { return .allowed }
        let refusal = Refusal(.clusterAuthorizationFailed, "Cluster authorization failed.")
        return .refused(Response(parts.map { ($0.key, .failure(refusal)) }))
    }
}

extension InitializeShareGroupStateRequest: GuardedRequest {}
extension ReadShareGroupStateRequest: GuardedRequest {}
extension WriteShareGroupStateRequest: GuardedRequest {}
extension DeleteShareGroupStateRequest: GuardedRequest {}
extension ReadShareGroupStateSummaryRequest: GuardedRequest {}
