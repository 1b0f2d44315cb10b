package import ApusCoordination
package import ApusWireProtocol

/// AlterPartitionReassignments, versions 0 and 1 (KIP-455, KIP-860): partitions get other replicas, or what is
/// under way is taken back. The answer says that it has begun; ListPartitionReassignments tells when it is done.
extension AlterPartitionReassignmentsRequest: ForwardedRequest {
    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }
    package var isPlanned: Bool { true }

    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from _: RequestOrigin
    ) -> Decision<AlterPartitionReassignmentsResponse> {
        machine.alterPartitionReassignments(self)
    }

}

extension AlterPartitionReassignmentsResponse: CodedResult {}
