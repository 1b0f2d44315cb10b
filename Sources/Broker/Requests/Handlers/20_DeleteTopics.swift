package import ApusCoordination
package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusReplication
package import ApusWireProtocol

/// DeleteTopics, versions 1 to 6: by name, or from 6 on by id too (KIP-516). The files are renamed
/// at once and removed later. Unlike Kafka, a broker refuses to delete `__transaction_state` while a
/// transaction is open.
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

/// Forwards the request, but leaves `__transaction_state` out of it while a transaction may be open. Without
/// its coordinator's state, that transaction would hold up its partitions' consumers for ever.
struct DeleteTopicsHandler: RequestHandler {
    static var versions: ClosedRange<Int16> { DeleteTopicsRequest.forwardedVersions }

    let controller: any ControllerAccess
    let open: OpenTransactions

    func handle(_ request: DeleteTopicsRequest, _ call: Call<DeleteTopicsResponse>) {
        let image = open.view.now.image
        guard let topic = image.topic(named: CoordinatorTopic.transactions),
            request.targets(in: image).values.contains(topic.id)
        else { return controller.forward(request, call) }
        let call = call.holdingConnection()
        open.find(in: topic, for: call) { finding in
            call.connection.loop.execute {
                guard let refusal = Self.refusal(for: finding) else {
                    return controller.forward(request, call)
                }
                forward(request, call, without: topic, refusal)
            }
        }
    }

    private static func refusal(for finding: OpenTransactions.Finding) -> Refusal? {
        let reason: String
        switch finding {
        case .count(0): return nil
        case .count(let count):
            reason =
                (count == 1 ? "a transaction is open" : "\(count) transactions are open")
                + ". Stop the producers, and abort what `apus transaction list` shows as Ongoing"
        case .unknown(let cause): reason = "a transaction may be open: \(cause)"
        }
        return Refusal(
            .policyViolation, "\(CoordinatorTopic.transactions) cannot be deleted while \(reason).")
    }

    private func forward(
        _ request: DeleteTopicsRequest, _ call: Call<DeleteTopicsResponse>,
        without topic: TopicImage, _ refusal: Refusal
    ) {
        var rest = request
        rest.topicNames.removeAll { $0.exact == topic.name.exact }
        rest.topics.removeAll { $0.name?.exact == topic.name.exact || $0.topicId == topic.id }
        var kept = DeleteTopicsResponse.DeletableTopicResult()
        (kept.name, kept.topicId) = (topic.name, topic.id)
        kept.fail(refusal)
        controller.call(rest, from: RequestOrigin(version: call.version, client: call.client)) {
            [rest, kept] result in
            var response: DeleteTopicsResponse
            switch result {
            case .success(let decided): response = decided
            case .failure(let failure): response = rest.refused(failure)
            }
            response.responses.append(kept)
            call.answer(response)
        }
    }
}
