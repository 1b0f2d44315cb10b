package import ApusCoordination
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// CreatePartitions, versions 0 to 3: more partitions for a topic, never fewer; keys move with it.
extension CreatePartitionsRequest: ForwardedRequest {
    package static var firstThrottledVersion: Int16? { 3 }
    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<CreatePartitionsResponse> {
        machine.createPartitions(self, context, forwarding: origin.forwarding)
    }

    package func targets(in image: MetadataImage) -> [ExactString: UUID128] {
        var targets: [ExactString: UUID128] = [:]
        for asked in topics where !validateOnly {
            guard let topic = image.topic(named: asked.name), topic.partitions.count < asked.count
            else { continue }
            targets[topic.name] = topic.id
        }
        return targets
    }

    package func refused(_ refusal: Refusal) -> CreatePartitionsResponse {
        .with { $0.results = refusal.each(of: topics) { $0.name = $1.name } }
    }
}
