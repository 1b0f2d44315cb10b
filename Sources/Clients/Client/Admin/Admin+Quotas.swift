internal import ApusWireProtocol

/// One limit of some clients (KIP-546).
package struct QuotaSetting: Sendable {
    /// Whose it is: names by `user`, `client-id` or `ip`. A nil name stands for that kind's default.
    package typealias Entity = [String: String?]

    package let entity: Entity
    /// For example `producer_byte_rate`.
    package let name: String
    package let value: Double
}

extension Admin {
    /// The quotas of every entity that has all parts of `filter`.
    package func quotas(of filter: QuotaSetting.Entity) async throws -> [QuotaSetting] {
        var request = DescribeClientQuotasRequest()
        request.components = filter.sorted { $0.key < $1.key }.map { kind, name in
            var part = DescribeClientQuotasRequest.ComponentData()
            // Match type 0 is an exact name, 1 the default.
            (part.entityType, part.matchType, part.match) = (kind, name == nil ? 1 : 0, name)
            return part
        }
        return try await ask(request) { response in
            try ClientError.check(response.errorCode, "quotas", reason: response.errorMessage)
            return (response.entries ?? []).flatMap { entry in
                let entity = Dictionary(entry.entity.map { ($0.entityType, $0.entityName) }) { $1 }
                return entry.values.map {
                    QuotaSetting(entity: entity, name: $0.key, value: $0.value)
                }
            }
        }
    }

    /// Sets quotas of one entity. A nil value removes one.
    package func alterQuotas(
        of entity: QuotaSetting.Entity, _ changes: [(name: String, value: Double?)]
    ) async throws {
        var entry = AlterClientQuotasRequest.EntryData()
        entry.entity = entity.sorted { $0.key < $1.key }.map { kind, name in
            var part = AlterClientQuotasRequest.EntityData()
            (part.entityType, part.entityName) = (kind, name)
            return part
        }
        entry.ops = changes.map { name, value in
            var change = AlterClientQuotasRequest.OpData()
            (change.key, change.value, change.remove) = (name, value ?? 0, value == nil)
            return change
        }
        var request = AlterClientQuotasRequest()
        request.entries = [entry]
        try await change { [request] _ in
            request
        } _: { response in
            try Self.expect(1, in: response.entries, about: "quotas")
            for entry in response.entries {
                try ClientError.check(entry.errorCode, "quotas", reason: entry.errorMessage)
            }
        }
    }
}
