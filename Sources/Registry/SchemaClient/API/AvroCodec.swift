internal import ApusCodecs
internal import ApusPrimitives
internal import ApusSchemas
internal import Synchronization

/// Encodes with one Avro schema, and decodes into it from any other. For any thread.
///
/// It has a plan for each writer's schema that it has met. Its asynchronous step makes the plan.
final class AvroCodec: Sendable {
    private let schema: AvroSchema
    /// nil if it only reads.
    private let prefix: [UInt8]?
    private let subject: String
    private let registry: SchemaRegistry
    private let limits = SchemaLimits()
    private let plans = Mutex(SchemaCache<SchemaIdentifier, AvroPlan>())
    /// Outside the cache, so that its own records can always be read.
    private let own: (identifier: SchemaIdentifier, plan: AvroPlan)?

    init(_ parsed: ParsedSchema, id: Int32?, subject: String, _ registry: SchemaRegistry)
        throws(SchemaRegistryError)
    {
        guard let schema = parsed.format as? AvroSchema else {
            throw SchemaRegistryError(
                .invalidSchema, "\(subject) is \(parsed.type.title), not Avro")
        }
        (self.schema, self.subject, self.registry) = (schema, subject, registry)
        prefix = id.map { SchemaFrame.prefix(.id($0), type: .avro) }
        let plan = try Self.plan(reading: parsed, as: schema)
        own = id.map { (.id($0), plan) }
    }

    func codec<Value: Codable & SendableMetatype>() -> RecordCodec<Value> {
        let isOptional = Value.self is any OptionalValue.Type
        return RecordCodec(
            encode: { value in
                if isOptional, (value as? any OptionalValue)?.isNil == true { return nil }
                return try self.encode(value)
            }, preparation: preparation,
            decode: { input in
                guard input.content != nil else {
                    if let null = (Value.self as? any OptionalValue.Type)?.absent as? Value {
                        return null
                    }
                    throw SchemaError(.invalidData, "the bytes are null; use an optional type")
                }
                return try AvroDecoder.decode(self.value(of: input), self.schema)
            })
    }

    private func encode(_ value: some Encodable) throws -> [UInt8] {
        guard let prefix else {
            throw SchemaError(.invalidData, "the codec of \(subject) was created as readOnly")
        }
        return try prefix + schema.bytes(of: AvroEncoder.value(of: value, schema, limits), limits)
    }

    private func value(of input: CodecInput) throws -> AvroValue {
        guard let frame = Self.frame(of: input) else {
            throw SchemaError(.invalidData, "the bytes do not begin with a schema's id")
        }
        let data = try frame.contents(for: .avro).data
        if let own, own.identifier == frame.identifier { return try own.plan.read(data, limits) }
        guard let plan = plans.withLock({ $0[frame.identifier] }) else {
            throw preparation.error(for: input)
        }
        return try plan.get().read(data, limits)
    }

    // MARK: The asynchronous step

    private var preparation: CodecPreparation {
        CodecPreparation(
            isReady: { [self] input in
                guard let wanted = Self.frame(of: input)?.identifier else { return true }
                return wanted == own?.identifier || plans.withLock { $0.fresh(wanted) != nil }
            },
            run: { [self] input in
                if let wanted = Self.frame(of: input)?.identifier {
                    try await makePlan(for: wanted)
                }
            },
            selfContained: { input in
                guard let frame = Self.frame(of: input),
                    let data = try? frame.contents(for: .avro).data,
                    data.count == input.content?.count
                else { return input.content }
                return Bytes(frame.identifier.bytes + data.array)
            })
    }

    private func makePlan(for identifier: SchemaIdentifier) async throws {
        let found = try await registry.schema(identifier, near: subject)
        do throws(SchemaRegistryError) {
            let writer = try found.get()
            let plan = try Self.plan(reading: writer, as: schema)
            plans.withLock {
                $0.store(plan, for: identifier, textBytes: writer.source.text.utf8.count)
            }
        } catch {
            plans.withLock { $0.store(failure: error, for: identifier) }
        }
    }

    private static func plan(reading writer: ParsedSchema, as reader: AvroSchema)
        throws(SchemaRegistryError) -> AvroPlan
    {
        guard let written = writer.format as? AvroSchema else {
            throw SchemaRegistryError(
                .invalidSchema, "the record is \(writer.type.title), not Avro")
        }
        var (budget, options) = (SchemaBudget(), CompatibilityOptions())
        (options.reader, options.writer) = ("the codec's schema", "the record's schema")
        do {
            return try AvroPlan(reader: reader, writer: written, options: options, budget: &budget)
        } catch {
            throw SchemaRegistryError(.invalidSchema, "comparing the schemas: \(error)")
        }
    }

    private static func frame(of input: CodecInput) -> SchemaFrame? {
        let name = input.isKey ? SchemaFrame.keyHeader : SchemaFrame.valueHeader
        return input.content.flatMap { SchemaFrame($0, header: input.headerBytes(name)) }
    }
}
