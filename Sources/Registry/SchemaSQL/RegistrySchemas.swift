package import ApusPrimitives
package import ApusSQL
package import ApusSchemaClient
internal import ApusSchemas

/// The schemas of a registry, for statements and for records.
package struct RegistrySchemas: SQLSchemas {
    package let registry: SchemaRegistry

    package init(_ registry: SchemaRegistry) { self.registry = registry }

    package func decode(_ bytes: Bytes, header: Bytes?, format: SQLFormat) throws -> WrittenValue {
        guard let frame = SchemaFrame(bytes, header: header) else {
            throw SQLSchemaProblem("the bytes do not begin with a schema's id")
        }
        do { return try decode(frame, format: format) } catch {
            throw error is SQLSchemaNeeded ? error : SQLSchemaMismatch("\(error)")
        }
    }

    private func decode(_ frame: SchemaFrame, format: SQLFormat) throws -> WrittenValue {
        let identifier = frame.identifier
        guard let schema = try registry.cachedSchema(identifier)?.get() else {
            throw SQLSchemaNeeded { _ = try await registry.schema(identifier) }
        }
        let (path, data) = try frame.contents(for: schema.type)
        if format.kind == .avro, let avro = schema.format as? AvroSchema {
            var budget = SchemaBudget()
            return try AvroColumns(schema: avro).value(
                avro.value(of: data, budget: &budget), of: avro.root)
        }
        if format.kind == .protobuf, let protobuf = schema.format as? ProtobufSchema {
            var columns = ProtobufColumns(types: protobuf.types)
            return try columns.structure([data], as: protobuf.message(at: path), depth: 0)
        }
        throw Self.mismatch(schema, format)
    }

    package func avroLayout(ofSchema id: Int32) -> AvroLayout? {
        (try? registry.cachedSchema(.id(id))?.get()).flatMap(AvroLayout.init)
    }

    /// A key or a value as `apus sql` shows it without a declaration; nil if it cannot be decoded.
    package func undeclared(_ bytes: Bytes) async -> SQLValue? {
        guard let frame = SchemaFrame(bytes, header: nil),
            let (json, type) = try? await registry.json(
                of: frame, unions: .bare, isForQueries: true
            ).get()
        else { return nil }
        return SQLValue.decoded(json: Bytes(json), isTyped: type != .json)
    }

    package func fields(ofSubject subject: String, format: SQLFormat, isKey: Bool) async throws
        -> [SQLField]?
    {
        try await Self.reportingProblems(of: subject) {
            guard let schema = try await latest(of: subject)?.schema else { return nil }
            let type = try Self.type(of: schema, format)
            if isKey, format.unwrapsKeys {
                return try TypeWalk.declarable([SQLField("ROWKEY", type)])
            }
            guard case .structure(let fields) = type, !fields.isEmpty else {
                throw SQLSchemaProblem(
                    "the schema is \("\(type)".abridged), and columns need a record with fields")
            }
            return try TypeWalk.declarable(fields)
        }
    }

    package func hints(for type: SQLType, subject: String, format: SQLFormat) async throws
        -> SchemaHints?
    {
        guard let schema = try await latest(of: subject)?.schema else { return nil }
        var reader = ReaderHints()
        let hints: SchemaHints
        if format.kind == .avro, let avro = schema.format as? AvroSchema {
            hints = try reader.hints(for: type, avro, at: avro.root)
        } else if format.kind == .protobuf, let protobuf = schema.format as? ProtobufSchema,
            case .structure(let fields) = type
        {
            hints = try reader.hints(
                for: fields, protobuf.types, message: Self.message(of: protobuf, format))
        } else {
            throw Self.mismatch(schema, format)
        }
        guard hints.storedSize <= SchemaHints.mostBytes else {
            throw SQLSchemaProblem("they take more than \(SchemaHints.mostBytes >> 10) KiB")
        }
        return hints
    }

    package func encoder(
        for type: SQLType, subject: String, format: SQLFormat, isKey: Bool, keepsExisting: Bool
    ) async throws -> SQLSchemaEncoder {
        guard format.kind == .avro else {
            throw SQLSchemaProblem(
                "writing \(format.kind.rawValue) is not supported; use AVRO or JSON")
        }
        return try await Self.reportingProblems(of: subject) {
            let existing = keepsExisting ? try await latest(of: subject) : nil
            let name = format.schemaName ?? DerivedAvroSchema.name(subject: subject, isKey: isKey)
            let schema = try existing?.schema ?? DerivedAvroSchema.schema(of: type, named: name)
            guard let avro = schema.format as? AvroSchema else {
                throw Self.mismatch(schema, format)
            }
            var conversion = AvroConversion(schema: avro)
            let convert = try conversion.step(from: type, to: avro.root)
            let id =
                if let existing { existing.id } else {
                    try await registry.register(schema.source, subject: subject)
                }
            let prefix = SchemaFrame.prefix(.id(id), type: .avro)
            return { Bytes(try prefix + avro.bytes(of: convert($0), SchemaLimits())) }
        }
    }

    private func latest(of subject: String) async throws -> (id: Int32, schema: ParsedSchema)? {
        let version: SchemaVersion
        do {
            version = try await registry.version(of: subject)
        } catch let error as SchemaRegistryError where error.kind == .notFound {
            return nil
        }
        return (version.id, try await registry.parse(version.source, near: subject))
    }

    private static func type(of schema: ParsedSchema, _ format: SQLFormat) throws -> SQLType {
        let walk = TypeWalk()
        if format.kind == .avro, let avro = schema.format as? AvroSchema {
            return try AvroColumns(schema: avro).type(of: avro.root, walk)
        }
        if format.kind == .jsonSchema, let json = schema.format as? JSONSchema {
            return try JSONSchemaColumns(schema: json, walk: walk).type(of: json.root)
        }
        guard format.kind == .protobuf, let protobuf = schema.format as? ProtobufSchema else {
            throw mismatch(schema, format)
        }
        var columns = ProtobufColumns(types: protobuf.types)
        columns.keepsUnsigned = format.isStrict
        return try columns.structure(of: message(of: protobuf, format), walk)
    }

    private static func message(of protobuf: ProtobufSchema, _ format: SQLFormat) throws
        -> MessageLayout
    {
        guard let path = format.schemaName.map(protobuf.messagePath) ?? [0] else {
            throw SQLSchemaProblem(
                "the schema has no message \((format.schemaName ?? "").abridged)")
        }
        return try protobuf.message(at: path)
    }

    private static func mismatch(_ schema: ParsedSchema, _ format: SQLFormat) -> SQLSchemaProblem {
        SQLSchemaProblem(
            "the schema is \(schema.type.title), and the declared format is \(format.kind.rawValue)"
        )
    }

    /// Turns the errors that are about a schema into `SQLSchemaProblem`, and lets the others pass.
    private static func reportingProblems<Value>(
        of subject: String, _ body: () async throws -> Value
    ) async throws -> Value {
        do { return try await body() } catch {
            let kind = (error as? SchemaRegistryError)?.kind
            guard
                error is SchemaError || error is SQLSchemaProblem
                    || kind == .incompatible || kind == .invalidSchema || kind == .notFound
            else { throw error }
            let advice =
                kind == .incompatible
                ? " (a subject outlives its topic; if its records are gone, run apus schema delete \(subject))"
                : ""
            throw SQLSchemaProblem("subject \(subject): \(error)\(advice)")
        }
    }
}
