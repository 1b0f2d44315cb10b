public import ApusClient
internal import ApusSchemas

/// Whether a codec's schema is added to its subject.
public struct SchemaRegistration: Sendable, Hashable {
    private let number: UInt8

    /// Registers it, unless the subject has it already.
    public static let register = SchemaRegistration(number: 0)
    /// Requires that the subject has it already.
    public static let lookUp = SchemaRegistration(number: 1)
    /// Does neither, and does not contact the registry until a record needs it. The codec cannot
    /// encode. This is for consumers, whose schema need not be one of the subject's.
    public static let readOnly = SchemaRegistration(number: 2)
}

/// Describes a codec that needs a registry. `SchemaRegistry.topic` and `SchemaRegistry.codec` turn it
/// into a `RecordCodec`.
public struct SchemaCodec<Value>: Sendable {
    fileprivate let make: @Sendable (SchemaRegistry, String) async throws -> RecordCodec<Value>
}

extension SchemaCodec where Value: Codable & SendableMetatype {
    /// Any `Codable` as Avro, framed as Confluent's serializers do it. Records that were written with
    /// another schema are read by Avro's rules of evolution. The nil of an optional type is Kafka's
    /// null: no key, or a tombstone.
    ///
    /// - Parameter schema: nil to derive it from the type, which works for plain structs.
    public static func avro(
        _ type: Value.Type, schema: String? = nil, registration: SchemaRegistration = .register
    ) -> Self {
        Self { registry, subject in
            let source = SchemaSource(type: .avro, text: try schema ?? avroSchema(of: Value.self))
            let parsed = try await registry.parse(source)
            var id: Int32?
            if registration == .register {
                id = try await registry.register(source, subject: subject)
            } else if registration == .lookUp {
                id = try await registry.lookUp(source, subject: subject).id
            }
            return try AvroCodec(parsed, id: id, subject: subject, registry).codec()
        }
    }

    /// Like `avro(_:schema:registration:)`, with a schema that the subject has. It may refer to other
    /// subjects.
    ///
    /// - Parameter version: nil for the one that is the latest when the codec is created.
    public static func registeredAvro(_ type: Value.Type, version: Int32? = nil) -> Self {
        Self { registry, subject in
            let found = try await registry.version(version, of: subject)
            let parsed = try await registry.parse(found.source, near: subject)
            return try AvroCodec(parsed, id: found.id, subject: subject, registry).codec()
        }
    }
}

extension SchemaRegistry {
    /// A codec for the schemas of a subject. It registers or looks up its own schema now, so that
    /// encoding never waits.
    ///
    /// A client's loops and an `EventLog` fetch the schema of a record before they hand it out. While
    /// the registry is unavailable, they wait.
    public func codec<Value>(_ codec: SchemaCodec<Value>, subject: String) async throws
        -> RecordCodec<Value>
    {
        try await codec.make(self, subject)
    }

    /// A topic whose values have the subject `NAME-value`.
    public func topic<Key, Value>(_ name: String, key: RecordCodec<Key>, value: SchemaCodec<Value>)
        async throws -> KafkaTopic<Key, Value>
    {
        KafkaTopic(name, key: key, value: try await codec(value, subject: "\(name)-value"))
    }

    /// A topic whose keys and values have the subjects `NAME-key` and `NAME-value`.
    public func topic<Key, Value>(_ name: String, key: SchemaCodec<Key>, value: SchemaCodec<Value>)
        async throws -> KafkaTopic<Key, Value>
    {
        try await topic(name, key: codec(key, subject: "\(name)-key"), value: value)
    }

    /// A topic whose keys are absent or of no interest.
    public func topic<Value>(_ name: String, value: SchemaCodec<Value>) async throws
        -> KafkaTopic<KafkaBytes?, Value>
    {
        try await topic(name, key: RecordCodec<KafkaBytes?>.bytes, value: value)
    }
}
