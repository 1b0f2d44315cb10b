package import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

/// ElectLeaders, versions 0 to 2 (KIP-183, KIP-460): partitions go back to their first replica; or one that
/// has no leader is given to a replica out of sync, at the price of records. That is the live replica with the
/// best log, unless the request names another (`namedLeaders`).
extension ElectLeadersRequest: ForwardedRequest {
    package var isPlanned: Bool { true }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from _: RequestOrigin
    ) -> Decision<ElectLeadersResponse> {
        machine.electLeaders(self, mayHandOver: context.mayHandOver)
    }

    package func refused(_ refusal: Refusal) -> ElectLeadersResponse {
        var response = ElectLeadersResponse()
        response.errorCode = refusal.code.rawValue
        // In version 0 only partitions have a code.
        response.replicaElectionResults = (topicPartitions ?? []).messages { result, topic in
            result.topic = topic.topic
            result.partitionResult = refusal.each(of: topic.partitions) { $0.partitionId = $1 }
        }
        return response
    }
}

extension ElectLeadersResponse.PartitionResult: CodedResult {}
