package import ApusCoordination
package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// DeleteTopics, versions 1 to 6: by name, or from 6 on by id too (KIP-516). The files are renamed
/// at once and removed later.
extension DeleteTopicsRequest: ForwardedRequest {
    static var forwardedVersions: ClosedRange<Int16> { 1...versions.upperBound }
    package static var firstThrottledVersion: Int16? { 5 }
    package var limitMilliseconds: Int64 { max(Int64(timeoutMs), 1000) }

    package func decide(
        _ machine: ControllerMachine, _ context: DecisionContext, from origin: RequestOrigin
    ) -> Decision<DeleteTopicsResponse> {
        machine.deleteTopics(self, version: origin.version, forwarding: origin.forwarding)
    }

    package func targets(in image: MetadataImage) -> [ExactString: UUID128] {
        var targets: [ExactString: UUID128] = [:]
        for name in topicNames + topics.compactMap(\.name) {
            targets[name] = image.topic(named: name)?.id
        }
        for topic in topics.compactMap({ image.topic($0.topicId) }) {
            targets[topic.name] = topic.id
        }
        return targets
    }

    package func refused(_ refusal: Refusal) -> DeleteTopicsResponse {
        // Below version 6 there are but names.
        let named: [DeleteTopicState] = topicNames.messages { $0.name = $1 }
        var response = DeleteTopicsResponse()
        response.responses = refusal.each(of: topics + named) { result, topic in
            (result.name, result.topicId) = (topic.name, topic.topicId)
        }
        return response
    }
}
