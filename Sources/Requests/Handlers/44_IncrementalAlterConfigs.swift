package import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

/// IncrementalAlterConfigs, versions 0 and 1 (KIP-339): set, delete, append to and subtract from
/// settings of topics, brokers and single groups (KIP-848). Topic settings take effect before the
/// answer goes out, those of a group with each member's next heartbeat.
extension IncrementalAlterConfigsRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<IncrementalAlterConfigsResponse> {
        machine.incrementalAlterConfigs(self)
    }

    package func refused(_ refusal: Refusal) -> IncrementalAlterConfigsResponse {
        .with { $0.responses = resources.map { .init($0.resourceType, $0.resourceName, refusal) } }
    }
}
