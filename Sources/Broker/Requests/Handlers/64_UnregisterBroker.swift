package import ApusCoordination
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// UnregisterBroker, version 0 (KIP-631): the cluster forgets a broker that does not come back. One that
/// runs is not stopped by it, and is known again after its next start.
extension UnregisterBrokerRequest: ForwardedRequest {
    package func decide(
        _ machine: ControllerMachine, _: DecisionContext, from origin: RequestOrigin
    ) -> Decision<UnregisterBrokerResponse> {
        machine.unregisterBroker(self, forwarding: origin.forwarding)
    }

    package func targets(in image: MetadataImage) -> [ExactString: UUID128] {
        image.broker(BrokerID(brokerId)).map { ["\($0.id)".exact: $0.incarnationID] } ?? [:]
    }

}

extension UnregisterBrokerResponse: CodedResult {}
