internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// The most entities that may have quotas.
    private static let quotaEntityLimit = 100_000

    /// AlterClientQuotas (KIP-546). Each entry is accepted or refused as a whole. An entity that is
    /// named twice is refused both times. Unlike Kafka, an `ip` must be numeric: no name is resolved.
    package func alterClientQuotas(
        _ request: AlterClientQuotasRequest
    ) -> Decision<AlterClientQuotasResponse> {
        if request.entries.count > Self.recordLimit {
            return Decision(.refusal(.tooManyQuotaChanges, of: request))
        }
        var mentions: [QuotaEntity: Int] = [:]
        for entry in request.entries {
            if let entity = try? QuotaEntity(entry.entity) { mentions[entity, default: 0] += 1 }
        }
        var (response, records) = (AlterClientQuotasResponse(), [MetadataRecord]())
        var room = Self.quotaEntityLimit - image.clientQuotas.byEntity.count
        for entry in request.entries {
            do throws(Refusal) {
                let entity = try QuotaEntity(entry.entity)
                guard mentions[entity] == 1 else {
                    throw Refusal(.invalidRequest, "The request names this entity twice.")
                }
                let current = image.clientQuotas.byEntity[entity] ?? [:]
                let changes = try entity.records(for: entry.ops, current: current)
                if records.count + changes.count > Self.recordLimit { throw .tooManyQuotaChanges }
                if current.isEmpty {
                    try entity.checkNames()
                    guard room > 0 || changes.isEmpty else {
                        throw Refusal(
                            .policyViolation,
                            "At most \(Self.quotaEntityLimit) entities have quotas. Use defaults.")
                    }
                    if !changes.isEmpty { room -= 1 }
                }
                records += changes
                response.entries.append(.init(entry, refusal: nil))
            } catch {
                response.entries.append(.init(entry, refusal: error))
            }
        }
        return Decision(response, records: request.validateOnly ? [] : records, isAtomic: false)
    }
}

extension QuotaEntity {
    /// Only for new entities: a quota that Kafka set for a host name can still be removed.
    fileprivate func checkNames() throws(Refusal) {
        if let address = ip.text, NumericAddress.canonical(address) == nil {
            throw Refusal(.invalidRequest, "Expected a numeric IP address, found '\(address)'.")
        }
        if Part.allCases.contains(where: { self[$0].text?.fitsRecord == false }) {
            throw Refusal(.invalidRequest, "An entity's name has more than 32,767 bytes.")
        }
    }

    /// One record for each operation that changes something.
    fileprivate func records(
        for operations: [AlterClientQuotasRequest.OpData], current: [QuotaKind: Double]
    ) throws(Refusal) -> [MetadataRecord] {
        var (seen, records) = (Set<ExactString>(), [MetadataRecord]())
        for operation in operations {
            guard seen.insert(operation.key).inserted else {
                throw Refusal(.invalidRequest, "The key '\(operation.key)' is named twice.")
            }
            guard let kind = QuotaKind(rawValue: operation.key), kinds.contains(kind) else {
                // As in Kafka, removing what is not there is no error.
                if operation.remove { continue }
                let keys = kinds.map(\.rawValue).joined(separator: ", ")
                throw Refusal(
                    .invalidRequest, "This entity can have \(keys), but not '\(operation.key)'.")
            }
            let value = operation.remove ? nil : operation.value
            if let value { try kind.check(value) }
            if value != current[kind] { records.append(record(kind, value)) }
        }
        return records
    }
}

extension QuotaKind {
    fileprivate func check(_ value: Double) throws(Refusal) {
        guard value > 0, value.isFinite else {
            throw Refusal(.invalidRequest, "\(rawValue) must be a number above 0, not \(value).")
        }
        let largest: Int64
        switch self {
        case .requestPercentage, .controllerMutationRate: return
        case .producerByteRate, .consumerByteRate: largest = .max
        case .connectionCreationRate: largest = Int64(Int32.max)
        }
        guard value <= Double(largest), value == value.rounded() else {
            throw Refusal(
                .invalidRequest,
                "\(rawValue) must be a whole number up to \(largest), not \(value).")
        }
    }
}

extension Refusal {
    fileprivate static let tooManyQuotaChanges = Refusal(
        .policyViolation, "One request can change at most \(ControllerMachine.recordLimit) quotas.")
}

extension AlterClientQuotasResponse {
    /// The same refusal for each entity of the request.
    package static func refusal(_ refusal: Refusal, of request: AlterClientQuotasRequest) -> Self {
        .with { $0.entries = request.entries.map { .init($0, refusal: refusal) } }
    }
}

extension AlterClientQuotasResponse.EntryData {
    /// Clients find their result by the entity, so it is repeated as they spelled it.
    fileprivate init(_ asked: AlterClientQuotasRequest.EntryData, refusal: Refusal?) {
        self.init()
        entity = asked.entity.map { .init(type: $0.entityType, name: $0.entityName) }
        (errorCode, errorMessage) = (refusal?.code.rawValue ?? 0, refusal?.message)
    }
}
