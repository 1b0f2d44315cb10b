package import ApusCoordination
internal import ApusMetadata
package import ApusWireProtocol

/// CreateTopics, versions 0 to 7: partitions and replication factor or explicit assignments,
/// settings, and validate-only. Answered when the topics are in the metadata log and this broker
/// serves them, so a client may produce at once. Many logs are waited for only within the request's timeout.
extension CreateTopicsRequest: ForwardedRequest {
    package static var firstThrottledVersion: Int16? { 6 }
    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<CreateTopicsResponse> {
        machine.createTopics(self, context, forwarding: origin.forwarding)
    }

    package func refused(_ refusal: Refusal) -> CreateTopicsResponse {
        .with { $0.topics = refusal.each(of: topics) { $0.name = $1.name } }
    }
}
