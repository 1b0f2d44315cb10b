package import ApusPrimitives
package import ApusWireProtocol

/// The quota that applies to one client. A `QuotaLedger` enforces it.
package struct Quota: Equatable, Sendable {
    package let kind: QuotaKind
    /// As it was set.
    package let value: Double
    /// The entity that it was set for.
    package let source: QuotaEntity
    /// The clients that share it: `source`, with the client's own names in place of defaults.
    let sharedBy: QuotaEntity
}

/// All client quotas of a cluster.
package struct ClientQuotas: Equatable, Sendable {
    /// No value is empty.
    package private(set) var byEntity = SharedMap<QuotaEntity, [QuotaKind: Double]>()
    /// How many entities have each kind. No count is 0.
    private var counts: [QuotaKind: Int] = [:]

    package init() {}

    /// Costs one comparison.
    package var isEmpty: Bool { byEntity.isEmpty }

    /// The most specific quota of the kind, in Kafka's order:
    ///
    /// 1. the user with the client id, with the default client id, alone;
    /// 2. the default user with the client id, with the default client id, alone;
    /// 3. the client id alone, the default client id alone.
    ///
    /// - Parameters:
    ///   - user: the principal's name, without `User:`.
    ///   - clientID: empty for a client that sent none.
    package func quota(_ kind: QuotaKind, user: String, clientID: String) -> Quota? {
        if counts[kind] == nil { return nil }
        func find(_ userPart: QuotaEntity.Name, _ clientPart: QuotaEntity.Name) -> Quota? {
            quota(
                kind, of: QuotaEntity(user: userPart, clientID: clientPart),
                sharedBy: QuotaEntity(
                    user: userPart == .absent ? .absent : .named(user.exact),
                    clientID: clientPart == .absent ? .absent : .named(clientID.exact)))
        }
        func best(_ user: QuotaEntity.Name) -> Quota? {
            find(user, .named(clientID.exact)) ?? find(user, .default) ?? find(user, .absent)
        }
        return best(.named(user.exact)) ?? best(.default) ?? best(.absent)
    }

    /// The default `connection_creation_rate`, and that of single addresses as connections show them, in ASCII.
    package var connectionRates: (Int?, [String: Int]) {
        func rate(_ entity: QuotaEntity) -> Int? {
            byEntity[entity]?[.connectionCreationRate].flatMap { Int(exactly: $0.rounded(.down)) }
        }
        var own: [String: Int] = [:]
        // Addresses come first.
        for entity in byEntity.keys.prefix(while: { $0.ip != .absent }) {
            if let address = entity.ip.text { own[address] = rate(entity) }
        }
        return (rate(QuotaEntity(ip: .default)), own)
    }

    private func quota(_ kind: QuotaKind, of source: QuotaEntity, sharedBy: QuotaEntity) -> Quota? {
        byEntity[source]?[kind].map {
            Quota(kind: kind, value: $0, source: source, sharedBy: sharedBy)
        }
    }

    private func values(of entity: QuotaEntity) -> [(kind: QuotaKind, value: Double)] {
        let values = byEntity[entity] ?? [:]
        return QuotaKind.allCases.compactMap { kind in values[kind].map { (kind, $0) } }
    }
}

// MARK: The log

extension ClientQuotas {
    /// - Returns: false, with nothing changed, if this release does not know the entity or the key.
    package mutating func apply(_ record: ClientQuotaRecord) -> Bool {
        guard let entity = try? QuotaEntity(record.entity),
            let kind = QuotaKind(rawValue: record.key)
        else { return false }
        var values = byEntity[entity] ?? [:]
        let before = values.count
        values[kind] = record.remove ? nil : record.value
        byEntity[entity] = values.isEmpty ? nil : values
        let count = counts[kind, default: 0] + values.count - before
        counts[kind] = count == 0 ? nil : count
        return true
    }

    package func forEachRecord<Failure: Error>(
        _ body: (MetadataRecord) throws(Failure) -> Void
    ) throws(Failure) {
        for entity in byEntity.keys {
            for (kind, value) in values(of: entity) { try body(entity.record(kind, value)) }
        }
    }
}

// MARK: DescribeClientQuotas

extension ClientQuotas {
    /// The answer to DescribeClientQuotas. Looks at each entity once.
    package func describe(_ request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
        var response = DescribeClientQuotasResponse()
        do throws(Refusal) {
            let filter = try QuotaFilter(request)
            response.errorMessage = nil
            response.entries = byEntity.keys.filter(filter.matches).map(described)
        } catch {
            (response.errorCode, response.errorMessage) = (error.code.rawValue, error.message)
            response.entries = nil
        }
        return response
    }

    private func described(_ entity: QuotaEntity) -> DescribeClientQuotasResponse.EntryData {
        var entry = DescribeClientQuotasResponse.EntryData()
        entry.entity = entity.parts()
        entry.values = values(of: entity).map { kind, value in
            var pair = DescribeClientQuotasResponse.ValueData()
            (pair.key, pair.value) = (kind.rawValue, value)
            return pair
        }
        return entry
    }
}

private struct QuotaFilter {
    private enum MatchType: Int8 {
        case exact, `default`, any
    }

    private var wanted = QuotaEntity()
    /// The parts that must be there, with any name or as the default.
    private var anyName: [QuotaEntity.Part] = []
    /// Leaves out entities with parts that were not asked for.
    private let isStrict: Bool

    init(_ request: DescribeClientQuotasRequest) throws(Refusal) {
        isStrict = request.strict
        for component in request.components {
            let type = component.entityType
            let part = try QuotaEntity.Part(
                type, else: type.isEmpty ? .invalidRequest : .unsupportedVersion)
            guard let match = MatchType(rawValue: component.matchType),
                (match == .exact) == (component.match != nil)
            else {
                throw Refusal(
                    .invalidRequest,
                    "Expected match type 0 with a name, or 1 or 2 without one. Found "
                        + "\(component.matchType) with \(component.match ?? "none").")
            }
            try wanted.add(part, name: component.match)
            if match == .any { anyName.append(part) }
        }
    }

    func matches(_ entity: QuotaEntity) -> Bool {
        QuotaEntity.Part.allCases.allSatisfy { part in
            if anyName.contains(part) { return entity[part] != .absent }
            return entity[part] == wanted[part] || wanted[part] == .absent && !isStrict
        }
    }
}
