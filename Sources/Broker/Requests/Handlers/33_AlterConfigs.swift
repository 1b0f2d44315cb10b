package import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

/// AlterConfigs, versions 0 to 2: replaces all settings of a resource at once. Superseded by
/// IncrementalAlterConfigs (KIP-339), still sent by older tools.
extension AlterConfigsRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<AlterConfigsResponse> {
        machine.alterConfigs(self, context)
    }

    package func refused(_ refusal: Refusal) -> AlterConfigsResponse {
        .with { $0.responses = resources.map { .init($0.resourceType, $0.resourceName, refusal) } }
    }
}
