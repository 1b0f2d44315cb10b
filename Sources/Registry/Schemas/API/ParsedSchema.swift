package import ApusJSONText
package import ApusPrimitives

/// A schema of any language, parsed together with all that it refers to. Immutable.
package final class ParsedSchema: Sendable {
    package let source: SchemaSource
    /// An `AvroSchema`, a `ProtobufSchema` or a `JSONSchema`.
    package let format: any SchemaFormat
    /// The length of the longest chain of references that starts here.
    let referenceDepth: Int

    /// - Parameter imports: the schema of each of `source.references`, in their order.
    package init(
        _ source: SchemaSource, imports: [ParsedSchema] = [], budget: inout SchemaBudget
    ) throws(SchemaError) {
        guard imports.count == source.references.count else {
            throw SchemaError(.invalidReference, "the schema's references were not resolved")
        }
        let (size, limit) = (source.text.utf8.count, budget.limits.textBytes)
        guard size <= limit else {
            throw SchemaError(.tooLarge, "the schema has \(size) bytes, and the limit is \(limit)")
        }
        referenceDepth = imports.map { $0.referenceDepth + 1 }.max() ?? 0
        try budget.check(depth: referenceDepth)
        try budget.spend(1 + size / 16)
        self.source = source
        do {
            format = try Self.parse(source, as: source.type.format, imports, &budget)
        } catch {
            throw SchemaError(wrapping: error, as: .invalidSchema)
        }
    }

    private static func parse<Format: SchemaFormat>(
        _ source: SchemaSource, as _: Format.Type, _ parsed: [ParsedSchema],
        _ budget: inout SchemaBudget
    ) throws -> any SchemaFormat {
        let imports = try zip(source.references, parsed).map { reference, target in
            guard let schema = target.format as? Format else {
                let types = "\(target.type.title), not \(source.type.title)"
                throw SchemaError(.invalidReference, "\(reference.target) is \(types)")
            }
            return SchemaImport(name: reference.name, origin: reference.target, schema: schema)
        }
        let scalars = source.text.unicodeScalars
        let text = scalars.first == "\u{feff}" ? String(scalars.dropFirst()) : source.text
        return try Format(parsing: text, imports: imports, budget: &budget)
    }

    package var type: SchemaType { source.type }

    // These are computed on each access. `SchemaFormat` says what they are.
    package var printed: String { format.printed }
    package var normalized: String { format.normalized }
    package var identityForm: String { format.identityForm }
    package var lookupForm: String { format.lookupForm }
    package var serialized: String? { format.serialized }
    package var name: String? { format.name }
    package var flaw: SchemaError? { format.flaw }
    package func messagePath(named name: String) -> [Int32]? { format.messagePath(named: name) }

    // MARK: Compatibility

    /// Why this schema cannot read everything that `writer` can write. Errors come before warnings.
    package func problems(
        reading writer: ParsedSchema, options: CompatibilityOptions = CompatibilityOptions(),
        budget: inout SchemaBudget
    ) throws(SchemaError) -> [CompatibilityProblem] {
        func check<Format: SchemaFormat>(_ reader: Format) throws -> [CompatibilityProblem] {
            if let other = writer.format as? Format {
                return try reader.problems(reading: other, options: options, budget: &budget)
            }
            let message =
                "\(options.reader) is \(type.title) and \(options.writer) is \(writer.type.title)"
            return [
                CompatibilityProblem(
                    "SCHEMA_TYPE_CHANGED", at: "/", message,
                    remedy: "use another subject, or set this one's level to NONE")
            ]
        }
        do {
            let found = try check(format)
            let sorted = found.filter { !$0.isWarning } + found.filter(\.isWarning)
            return Array(sorted.prefix(budget.limits.problems))
        } catch {
            throw SchemaError(wrapping: error, as: .invalidSchema)
        }
    }

    /// The problems of this schema as a successor of `earlier`, in the directions of `level`. For a
    /// transitive level, call it for each live version.
    package func problems(
        following earlier: ParsedSchema, level: CompatibilityLevel, isLenient: Bool = false,
        budget: inout SchemaBudget
    ) throws(SchemaError) -> [CompatibilityProblem] {
        var found: [CompatibilityProblem] = []
        if level.isBackward {
            let options = CompatibilityOptions(isLenient: isLenient, readerIsNew: true)
            found += try problems(reading: earlier, options: options, budget: &budget)
        }
        if level.isForward {
            let options = CompatibilityOptions(isLenient: isLenient, readerIsNew: false)
            found += try earlier.problems(reading: self, options: options, budget: &budget)
        }
        return found
    }

    // MARK: Data

    /// The bytes of `value`, without framing.
    package func encode(
        _ value: JSONValue, options: DataOptions = DataOptions(), budget: inout SchemaBudget
    ) throws(SchemaError) -> [UInt8] {
        do {
            let data = try format.encode(value, options: options, budget: &budget)
            try budget.check(outputBytes: data.count)
            return data
        } catch {
            throw SchemaError(wrapping: error, as: .invalidData)
        }
    }

    /// Data without framing as compact JSON in UTF-8. Throws unless it uses every byte.
    package func decode(
        _ data: Bytes, options: DataOptions = DataOptions(), budget: inout SchemaBudget
    ) throws(SchemaError) -> [UInt8] {
        do {
            let json = try format.decode(data, options: options, budget: &budget)
            try budget.check(outputBytes: json.count)
            return json
        } catch {
            throw SchemaError(wrapping: error, as: .invalidData)
        }
    }
}
