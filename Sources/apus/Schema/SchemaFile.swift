internal import ApusArguments
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// How a command reads a schema from a file: its type, and what it refers to.
struct SchemaFile {
    static let typeOption = Option("--type", "TYPE")
    static let referenceOption = Option("--reference", "NAME=SUBJECT:N", repeats: true)
    static let importOption = Option("--import", "NAME=FILE", repeats: true)

    static let typeHelp = """
          --type TYPE         avro, protobuf or json; else as the file's name ends:
                              .avsc, .proto or .json
        """
    static let referenceHelp = """
          --reference NAME=SUBJECT:N
                              the schema refers to version N of SUBJECT as NAME; may
                              be repeated
        """
    static let importHelp = """
          --import NAME=FILE  the schema refers to FILE as NAME; may be repeated, and
                              each file may refer to those before it
        """

    /// An object with one of these members is meant as a schema.
    private static let keywords = [
        "type", "$schema", "$ref", "$defs", "definitions", "properties", "patternProperties",
        "additionalProperties", "required", "items", "enum", "const", "allOf", "anyOf", "oneOf",
        "not", "if",
    ]

    let path: String
    private let type: SchemaType?
    private var references: [SchemaReference] = []
    private let imports: [(name: String, value: String)]

    init(_ path: String, _ options: Options) throws(UsageError) {
        try options.refuse("--import", with: "--reference")
        self.path = path
        type = try options.value("--type", expecting: "avro, protobuf or json") {
            SchemaType(rawValue: $0.uppercased())
        }
        imports = try options.pairs("--import")
        for (name, target) in try options.pairs("--reference") {
            guard let colon = target.lastIndex(of: ":"), colon > target.startIndex,
                let version = Int32(target[colon...].dropFirst()), version > 0
            else {
                throw UsageError(reason: "--reference \(name)=\(target): NAME=SUBJECT:N expected")
            }
            references.append(
                SchemaReference(name: name, subject: String(target[..<colon]), version: version))
        }
    }

    func source(_ shell: Shell) throws(UsageError) -> SchemaSource {
        let text = try text(ofFile: path, shell)
        return SchemaSource(type: try chosenType(), text: text, references: references)
    }

    /// Refuses JSON that is not meant as a schema. JSON Schema ignores unknown members, so such a file would
    /// allow every value.
    private func text(ofFile path: String, _ shell: Shell) throws(UsageError) -> String {
        let text = try shell.text(ofFile: path)
        guard let json = try? JSONValue(parsing: text, limits: JSONLimits(isLenient: true)),
            json.members?.isEmpty == false, !Self.keywords.contains(where: { json[$0] != nil })
        else { return text }
        if json["schema"] != nil {
            throw UsageError(
                reason: "\(path) has its schema inside the member \"schema\", as a registry's "
                    + "requests do; save the schema alone, as jq -r .schema prints it")
        }
        if type == nil, try chosenType() == .json {
            throw UsageError(
                reason: "\(path) has no \"type\" or \"$schema\", and does not look like a JSON "
                    + "Schema; add --type json if it is one")
        }
        return text
    }

    private func chosenType() throws(UsageError) -> SchemaType {
        if let type { return type }
        if path.hasSuffix(".avsc") { return .avro }
        if path.hasSuffix(".proto") { return .protobuf }
        // To JSON Schema an Avro record is invalid, so that mistake does not pass unnoticed.
        if path.hasSuffix(".json") { return .json }
        throw UsageError(
            reason: "which type of schema is in \(path)? Add --type avro|protobuf|json")
    }

    /// Asks the registry only for `--reference`.
    func parse(_ registry: RegistryOptions, _ shell: Shell) async throws -> ParsedSchema {
        var source = try source(shell)
        if !references.isEmpty { return try await registry.connect(shell).parse(source) }
        var (budget, parsed) = (SchemaBudget(), [ParsedSchema]())
        func parse(_ source: SchemaSource, at path: String) throws -> ParsedSchema {
            do { return try ParsedSchema(source, imports: parsed, budget: &budget) } catch {
                throw SchemaRegistryError(
                    .invalidSchema, "\(path) as \(source.type.title): \(error)")
            }
        }
        for (name, path) in imports {
            var imported = source
            imported.text = try text(ofFile: path, shell)
            parsed.append(try parse(imported, at: path))
            source.references.append(SchemaReference(name: name, subject: name, version: 1))
        }
        return try parse(source, at: path)
    }
}

extension Options {
    func version(_ name: String) throws(UsageError) -> Int32? {
        text(name) == "latest" ? nil : try number(name, in: 1...Int32.max)
    }

    func level() throws(UsageError) -> CompatibilityLevel? {
        let names = CompatibilityLevel.allCases.map(\.rawValue).joined(separator: ", ")
        return try value("--level", expecting: "one of \(names)") {
            CompatibilityLevel(rawValue: $0.uppercased())
        }
    }
}
