internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Holds clients to their `controller_mutation_rate`: partitions made or deleted a second (KIP-599).
///
/// A client in debt is refused. One whose version of the request does not know that refusal is only delayed.
final class MutationThrottle: Sendable {
    private let ledger = Guarded(QuotaLedger())

    /// Returns the decision that stands.
    func apply<Request: ControllerRequest>(
        to decision: Decision<Request.Response>, on request: Request, from origin: RequestOrigin,
        in image: MetadataImage, at now: MonotonicTime
    ) -> Decision<Request.Response> {
        guard let refusable = Request.firstThrottledVersion, let client = origin.client,
            !decision.records.isEmpty,
            let quota = image.clientQuotas.quota(
                .controllerMutationRate, user: client.principal.name, clientID: client.id ?? "")
        else { return decision }

        var partitions = 0
        for record in decision.records {
            if case .partition = record { partitions += 1 }
            if case .removeTopic(let removal) = record {
                partitions += image.topic(removal.topicId)?.partitions.count ?? 0
            }
        }
        if origin.version < refusable {
            var response = decision.response
            response.throttleTimeMs = ledger.withLock { $0.charge(partitions, to: quota, at: now) }
            return Decision(response, records: decision.records, isAtomic: decision.isAtomic)
        }
        guard let debt = ledger.withLock({ $0.admit(partitions, to: quota, at: now) }) else {
            return decision
        }
        var response = request.refused(
            Refusal(
                .throttlingQuotaExceeded,
                "controller_mutation_rate is exceeded: try again in \(debt) ms."))
        response.throttleTimeMs = debt
        return Decision(response)
    }
}
