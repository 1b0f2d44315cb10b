internal import ApusArguments
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// `apus schema`: any schema registry, and schemas in files.
enum SchemaCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "schema",
            commands: [
                ("list", SchemaList.self), ("show", SchemaShow.self),
                ("register", SchemaRegister.self), ("check", SchemaCheck.self),
                ("diff", SchemaDiff.self), ("delete", SchemaDelete.self),
                ("config", SchemaConfig.self), ("import", RegistryImport.self),
                ("compare", RegistryCompare.self), ("encode", SchemaEncode.self),
                ("decode", SchemaDecode.self),
            ])
    }
}

/// `apus schema list`.
struct SchemaList: ClusterCommand {
    static let help = """
        usage: apus schema list [SUBJECT]... [OPTION]...

        Lists the latest version of each subject, or all versions of those named.

          --deleted           also versions that are deleted, but not for good
        \(RegistryOptions.help)

          $ apus schema list
          $ apus schema list orders-value --deleted

        """

    static let options = RegistryOptions.known + [Option("--deleted")]

    private typealias Row = (schema: SchemaVersion, isDeleted: Bool)

    private let registry: RegistryOptions
    private let subjects: [String]
    private let showsDeleted: Bool

    init(_ options: Options) throws(UsageError) {
        registry = try RegistryOptions(options)
        (subjects, showsDeleted) = (options.operands, options.has("--deleted"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let registry = try registry.connect(session.shell)
        var rows: [Row] = []
        let names =
            subjects.isEmpty
            ? try await registry.subjects(includingDeleted: showsDeleted) : subjects
        for subject in names.sortedByBytes() {
            if showsDeleted {
                let all = try await registry.history(of: subject)
                rows += all.suffix(subjects.isEmpty ? 1 : all.count)
            } else if subjects.isEmpty {
                // It may have been deleted since it was listed.
                let latest = try await unlessMissing { try await registry.version(of: subject) }
                if let latest { rows.append((latest, false)) }
            } else {
                for number in try await registry.versions(of: subject) {
                    rows.append((try await registry.version(number, of: subject), false))
                }
            }
        }
        Listing<Row>([
            .init("SUBJECT", "subject") { .text($0.schema.subject) },
            .init("VERSION", "version") { .number(Int64($0.schema.version)) },
            .init("ID", "id") { .number(Int64($0.schema.id)) },
            .init("TYPE", "type") { .text($0.schema.source.type.rawValue) },
            .init(showsDeleted ? "DELETED" : nil, "deleted") { .flag($0.isDeleted) },
        ]).write(rows, session)
        return .success
    }
}

/// `apus schema show`.
struct SchemaShow: ClusterCommand {
    static let help = """
        usage: apus schema show SUBJECT | --id N | --file FILE [OPTION]...

        Prints a schema. Its version, id and references go to standard error.

          --version N         default latest
          --normalize         sorts all that has no meaningful order
          --serialized        a Protobuf schema as its descriptor, in base64
        \(SchemaFile.typeHelp)
        \(SchemaFile.importHelp)
        \(RegistryOptions.help)

          $ apus schema show orders-value --version 2
          $ apus schema show --file order.avsc --normalize

        """

    static let options =
        RegistryOptions.known + [
            Option("--id", "N"), Option("--file", "FILE"), Option("--version", "N"),
            Option("--normalize"), Option("--serialized"), SchemaFile.typeOption,
            SchemaFile.importOption,
        ]

    private enum Wanted {
        case version(String, Int32?)
        case id(Int32)
        case file(SchemaFile)
    }

    private let registry: RegistryOptions
    private let wanted: Wanted
    private let normalizes: Bool
    private let serializes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--id", with: "--file", "--version")
        try options.refuse("--file", with: "--version")
        try options.refuse("--normalize", with: "--serialized")
        registry = try RegistryOptions(options)
        (normalizes, serializes) = (options.has("--normalize"), options.has("--serialized"))
        if options.has("--id") || options.has("--file") { try options.expectNoOperands() }
        if let id = try options.number("--id", in: 0...Int32.max) {
            wanted = .id(id)
        } else if let path = options.text("--file") {
            wanted = .file(try SchemaFile(path, options))
        } else {
            wanted = .version(try options.operand("SUBJECT"), try options.version("--version"))
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var facts = JSONMembers()
        let source: SchemaSource
        switch wanted {
        case .file(let file):
            let schema = try await file.parse(registry, session.shell)
            source = SchemaSource(type: schema.type, text: try text(of: schema))
        case .id(let id):
            let registry = try registry.connect(session.shell)
            source = try await reprinted(registry.source(of: .id(id)), near: "", registry)
            facts["id"] = .integer(id)
        case .version(let subject, let number):
            let registry = try registry.connect(session.shell)
            let found = try await registry.version(
                number, of: subject, includingDeleted: number != nil)
            source = try await reprinted(found.source, near: subject, registry)
            facts = [
                "subject": .string(subject), "version": .integer(found.version),
                "id": .integer(found.id),
            ]
            if !session.usesJSON { session.note("version \(found.version), id \(found.id)") }
        }
        guard session.usesJSON else {
            for reference in source.references {
                session.note("\(reference.name) refers to \(reference.target)")
            }
            session.output.write(content: Bytes(source.readableText + "\n"))
            return .success
        }
        facts["type"] = .string(source.type.rawValue)
        facts["references"] = source.request["references"] ?? []
        facts["schema"] = .string(source.text)
        session.write(.object(facts))
        return .success
    }

    private func reprinted(_ source: SchemaSource, near subject: String, _ registry: SchemaRegistry)
        async throws -> SchemaSource
    {
        guard normalizes || serializes else { return source }
        var result = source
        result.text = try text(of: await registry.parse(source, near: subject))
        return result
    }

    private func text(of schema: ParsedSchema) throws(UsageError) -> String {
        guard serializes else { return normalizes ? schema.normalized : schema.printed }
        guard let text = schema.serialized else {
            throw UsageError(
                reason: "--serialized is for Protobuf, and this is \(schema.type.title)")
        }
        return text
    }
}

extension SchemaSource {
    /// JSON is indented. There is no final line feed.
    var readableText: String {
        if type != .protobuf, let json = try? JSONValue(parsing: text) { return json.pretty }
        return String(text.reversed().drop(while: \.isNewline).reversed())
    }
}

extension ClusterSession {
    /// One line of `--json`.
    func write(_ value: JSONValue) {
        output.writeJSON(value)
        output.write("\n" as StaticString)
    }
}

extension SchemaRegistry {
    /// All versions of a subject that are not deleted for good, in ascending order.
    func history(of subject: String) async throws -> [(schema: SchemaVersion, isDeleted: Bool)] {
        let live = Set(try await unlessMissing { try await versions(of: subject) } ?? [])
        var all: [(schema: SchemaVersion, isDeleted: Bool)] = []
        for number in try await versions(of: subject, includingDeleted: true) {
            let schema = try await version(number, of: subject, includingDeleted: true)
            all.append((schema, !live.contains(number)))
        }
        return all
    }
}

/// nil if the registry says that what `call` asks for does not exist.
nonisolated(nonsending) func unlessMissing<Value>(
    _ call: nonisolated(nonsending) () async throws -> Value
) async throws -> Value? {
    do { return try await call() } catch let error as SchemaRegistryError
        where error.kind == .notFound
    {
        return nil
    }
}
