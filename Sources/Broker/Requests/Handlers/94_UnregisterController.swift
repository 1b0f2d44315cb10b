package import ApusCoordination
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// UnregisterController, version 0 (KIP-1312): the cluster forgets a controller that has left the quorum.
/// It needs `metadata.version` 4.4-IV2. A controller that still runs registers again.
extension UnregisterControllerRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<UnregisterControllerResponse> {
        machine.unregisterController(self, context, forwarding: origin.forwarding)
    }

    package func targets(in image: MetadataImage) -> [ExactString: UUID128] {
        image.controllers[BrokerID(controllerId)].map { ["\($0.id)".exact: $0.incarnationID] }
            ?? [:]
    }
}

extension UnregisterControllerResponse: CodedResult {}
