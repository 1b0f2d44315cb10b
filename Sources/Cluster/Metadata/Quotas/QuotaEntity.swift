package import ApusPrimitives
package import ApusWireProtocol

/// What a quota limits. The raw values are Kafka's keys.
package enum QuotaKind: String, CaseIterable, Sendable {
    /// Charged in bytes.
    case producerByteRate = "producer_byte_rate"
    /// Charged in bytes.
    case consumerByteRate = "consumer_byte_rate"
    /// A percentage of one thread's time. Charged in nanoseconds.
    case requestPercentage = "request_percentage"
    /// Charged in partitions created or deleted (KIP-599).
    case controllerMutationRate = "controller_mutation_rate"
    /// Charged in connections (KIP-612). Only IP addresses have this kind, and they have no other.
    case connectionCreationRate = "connection_creation_rate"
}

/// Whom a quota is for: a user, a client id, both, or an IP address.
package struct QuotaEntity: Hashable, Comparable, Sendable {
    package enum Name: Hashable, Comparable, Sendable {
        /// The entity has no part of this type.
        case absent
        /// Everybody without a quota of their own.
        case `default`
        case named(ExactString)

        /// As messages and records have it.
        package var text: String? {
            if case .named(let name) = self { name.text } else { nil }
        }
    }

    /// The raw values are Kafka's entity types.
    package enum Part: String, CaseIterable {
        case user
        case clientID = "client-id"
        case ip
    }

    package var user = Name.absent
    package var clientID = Name.absent
    package var ip = Name.absent

    package subscript(part: Part) -> Name {
        switch part {
        case .user: user
        case .clientID: clientID
        case .ip: ip
        }
    }

    /// The kinds of quota that it can have.
    package var kinds: [QuotaKind] {
        QuotaKind.allCases.filter { ($0 == .connectionCreationRate) == (ip != .absent) }
    }

    package static func < (left: Self, right: Self) -> Bool {
        (left.user, left.clientID, left.ip) < (right.user, right.clientID, right.ip)
    }
}

// MARK: In messages and records

/// One part of an entity. Each message has its own structure for it.
package protocol QuotaEntityData: WireMessage {
    var entityType: String { get set }
    var entityName: String? { get set }
}

extension QuotaEntityData {
    package init(type: String, name: String?) {
        self.init()
        entityType = type
        entityName = name
    }
}

extension ClientQuotaRecord.EntityData: QuotaEntityData {}
extension AlterClientQuotasRequest.EntityData: QuotaEntityData {}
extension AlterClientQuotasResponse.EntityData: QuotaEntityData {}
extension DescribeClientQuotasResponse.EntityData: QuotaEntityData {}

extension QuotaEntity {
    package init(_ parts: [some QuotaEntityData]) throws(Refusal) {
        if parts.isEmpty {
            throw Refusal(.invalidRequest, "The entity is empty: name a user, client-id or ip.")
        }
        for part in parts {
            if part.entityName == "" {
                throw Refusal(
                    .invalidRequest, "The \(part.entityType) is empty. Use null for the default.")
            }
            try add(try Part(part.entityType, else: .invalidRequest), name: part.entityName)
        }
    }

    /// - Parameter name: nil for the default.
    package mutating func add(_ part: Part, name: String?) throws(Refusal) {
        guard self[part] == .absent else {
            throw Refusal(.invalidRequest, "The entity type \(part.rawValue) is named twice.")
        }
        switch part {
        case .user: user = name.map { .named($0.exact) } ?? .default
        case .clientID: clientID = name.map { .named($0.exact) } ?? .default
        case .ip: ip = name.map { .named((NumericAddress.canonical($0) ?? $0).exact) } ?? .default
        }
        if ip != .absent, user != .absent || clientID != .absent {
            throw Refusal(.invalidRequest, "An ip cannot be combined with a user or client-id.")
        }
    }

    package func parts<Element: QuotaEntityData>() -> [Element] {
        Part.allCases.filter { self[$0] != .absent }.map {
            Element(type: $0.rawValue, name: self[$0].text)
        }
    }

    /// The record that sets a quota, or removes it where `value` is nil.
    package func record(_ kind: QuotaKind, _ value: Double?) -> MetadataRecord {
        var record = ClientQuotaRecord()
        record.entity = parts()
        (record.key, record.value, record.remove) = (kind.rawValue, value ?? 0, value == nil)
        return .clientQuota(record)
    }
}

extension QuotaEntity.Part {
    init(_ type: String, else code: ErrorCode) throws(Refusal) {
        guard let part = Self(rawValue: type) else {
            throw Refusal(code, "An entity type is user, client-id or ip, not '\(type)'.")
        }
        self = part
    }
}
