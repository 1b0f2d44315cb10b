package import ApusCoordination
package import ApusWireProtocol

/// ListPartitionReassignments, version 0 (KIP-455): which partitions have replicas that come or go. The controller
/// answers, so that who has begun a reassignment sees it at once.
extension ListPartitionReassignmentsRequest: ForwardedRequest {
    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<ListPartitionReassignmentsResponse> {
        machine.listPartitionReassignments(self, balancerStatus: context.balancerStatus)
    }
}

extension ListPartitionReassignmentsResponse: CodedResult {}
