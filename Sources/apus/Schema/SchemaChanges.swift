internal import ApusArguments
internal import ApusJSONText
internal import ApusSchemaClient
internal import ApusSchemas

/// `apus schema register`.
struct SchemaRegister: ClusterCommand {
    static let help = """
        usage: apus schema register SUBJECT FILE [OPTION]...

        Adds a schema to a subject, unless it has it already. Serializers use the
        subjects TOPIC-value and TOPIC-key.

          --normalize         ignores any order that has no meaning
        \(SchemaFile.typeHelp)
        \(SchemaFile.referenceHelp)
        \(RegistryOptions.help)

          $ apus schema register orders-value order.avsc
          $ apus schema register a-value a.proto --reference money.proto=money:1

        """

    static let options =
        RegistryOptions.known + [
            Option("--normalize"), SchemaFile.typeOption, SchemaFile.referenceOption,
        ]

    private let registry: RegistryOptions
    private let subject: String
    private let file: SchemaFile
    private let normalizes: Bool

    init(_ options: Options) throws(UsageError) {
        guard options.operands.count == 2 else {
            throw UsageError(reason: "name a subject and a file")
        }
        (subject, normalizes) = (options.operands[0], options.has("--normalize"))
        registry = try RegistryOptions(options)
        file = try SchemaFile(options.operands[1], options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (registry, source) = (
            try registry.connect(session.shell), try file.source(session.shell)
        )
        let before = try await unlessMissing { try await registry.versions(of: subject) } ?? []
        let id = try await registry.register(source, subject: subject, normalizes: normalizes)
        let found = try await unlessMissing {
            try await registry.lookUp(source, subject: subject, normalizes: normalizes)
        }
        let isNew = found.map { !before.contains($0.version) } ?? true
        if session.usesJSON {
            session.write([
                "subject": .string(subject), "version": found.map { .integer($0.version) } ?? .null,
                "id": .integer(id), "new": .bool(isNew),
            ])
        } else {
            let state = isNew ? "registered" : "already registered"
            session.output.write(
                line: "\(state) as version \((found?.version).text) of \(subject), id \(id)")
        }
        return .success
    }
}

/// `apus schema delete`.
struct SchemaDelete: ClusterCommand {
    static let help = """
        usage: apus schema delete SUBJECT [OPTION]...

        Deletes a subject's versions. Their ids keep working, so records can still be
        read. On a terminal it asks first.

          --version N         only this one
          --permanent         also the ids, unless another subject has them: records
                              that carry them can never be decoded again
          --execute           does not ask
          --dry-run           only shows what would be deleted
        \(RegistryOptions.help)

          $ apus schema delete orders-value --version 3

        """

    static let options =
        RegistryOptions.known + [
            Option("--version", "N"), Option("--permanent"), Option("--execute"),
            Option("--dry-run"),
        ]

    private let registry: RegistryOptions
    private let subject: String
    private let version: Int32?
    private let isPermanent: Bool
    private let executes: Bool
    private let isDryRun: Bool

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--execute", with: "--dry-run")
        (registry, subject) = (try RegistryOptions(options), try options.operand("SUBJECT"))
        version = try options.number("--version", in: 1...Int32.max)
        isPermanent = options.has("--permanent")
        (executes, isDryRun) = (options.has("--execute"), options.has("--dry-run"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let registry = try registry.connect(session.shell)
        let all = try await registry.versions(of: subject, includingDeleted: isPermanent)
        let numbers = all.filter { $0 == version ?? $0 }
        guard !numbers.isEmpty else {
            throw SchemaRegistryError(.notFound, "\(subject) has no version \(version.text)")
        }
        let what =
            "\(numbers.count == 1 ? "version" : "versions") "
            + "\(numbers.map(String.init).joined(separator: ", ")) of \(subject)"
            + (isPermanent ? " for good" : "")
        if !isDryRun {
            if !executes { try confirm(what, session) }
            if !executes, version == nil, session.shell.ask != nil,
                try await registry.versions(of: subject, includingDeleted: isPermanent) != all
            {
                throw SchemaRegistryError(
                    .rejected, "\(subject) has other versions by now, so nothing was deleted")
            }
            try await delete(registry)
        }
        if session.usesJSON {
            session.write([
                "subject": .string(subject), "versions": .array(numbers.map(JSONValue.integer)),
                "permanent": .bool(isPermanent), "deleted": .bool(!isDryRun),
            ])
        } else {
            session.output.write(line: "\(isDryRun ? "would delete" : "deleted") \(what)")
        }
        return .success
    }

    /// Throws unless the person at the terminal agrees. A script needs `--execute` to lose an id.
    private func confirm(_ what: String, _ session: ClusterSession) throws {
        guard let answer = session.ask("Delete \(what)? [y/N] ") else {
            if session.shell.ask == nil, !isPermanent { return }
            let cause = isPermanent ? "--permanent cannot be undone" : "there was no answer"
            throw UsageError(reason: "\(cause); --execute deletes without asking")
        }
        if ["y", "yes"].contains(answer.lowercased()) { return }
        throw SchemaRegistryError(
            .rejected, "nothing was deleted; --execute deletes without asking")
    }

    private func delete(_ registry: SchemaRegistry) async throws {
        let path = ["subjects", subject] + (version.map { ["versions", "\($0)"] } ?? [])
        guard isPermanent else {
            try await registry.connection.call("DELETE", path)
            return
        }
        // Only what is deleted already can be deleted for good.
        _ = try await unlessMissing { try await registry.connection.call("DELETE", path) }
        try await registry.connection.call("DELETE", path, query: [("permanent", "true")])
    }
}

/// `apus schema config`.
struct SchemaConfig: ClusterCommand {
    static let help = """
        usage: apus schema config [SUBJECT] [OPTION]...

        Shows or sets the compatibility level and the mode of a subject, or else the
        registry's defaults.

          --level LEVEL       BACKWARD: a new schema reads the latest one's data;
                              FORWARD: the reverse; FULL: both; each with _TRANSITIVE:
                              the same for all versions; NONE
          --mode MODE         READWRITE, READONLY, READONLY_OVERRIDE or IMPORT
          --unset             the subject follows the defaults again
        \(RegistryOptions.help)

          $ apus schema config orders-value --level FULL_TRANSITIVE

        """

    static let options =
        RegistryOptions.known + [
            Option("--level", "LEVEL"), Option("--mode", "MODE"), Option("--unset"),
        ]

    private let registry: RegistryOptions
    private let subject: String?
    private let level: CompatibilityLevel?
    private let mode: String?
    private let unsets: Bool

    init(_ options: Options) throws(UsageError) {
        try options.refuse("--unset", with: "--level", "--mode")
        registry = try RegistryOptions(options)
        unsets = options.has("--unset")
        subject = options.operands.isEmpty && !unsets ? nil : try options.operand("SUBJECT")
        level = try options.level()
        let modes = ["READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"]
        mode = try options.value("--mode", expecting: "one of \(modes.joined(separator: ", "))") {
            modes.contains($0.uppercased()) ? $0.uppercased() : nil
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let registry = try registry.connect(session.shell)
        // A subject that is read-only refuses a new level.
        let opens = mode?.hasPrefix("READONLY") == false
        if unsets || opens { try await registry.setMode(mode, of: subject) }
        if unsets {
            _ = try await unlessMissing {
                try await registry.connection.call("DELETE", ["config", subject ?? ""])
            }
        } else if let level {
            try await registry.setConfig(
                ["compatibilityLevel": .string(level.rawValue)], of: subject)
        }
        if mode != nil, !opens { try await registry.setMode(mode, of: subject) }
        let own = (
            level: try await registry.config(of: subject)?["compatibilityLevel"]?.text,
            mode: try await registry.mode(of: subject)
        )
        var rows = [("level", own.level, own.level != nil), ("mode", own.mode, own.mode != nil)]
        if own.level == nil {
            rows[0].1 = try await registry.config(of: nil)?["compatibilityLevel"]?.text
        }
        if own.mode == nil { rows[1].1 = try await registry.mode(of: nil) }
        let isOfSubject = subject != nil
        Listing<(String, String?, Bool)>([
            .init("NAME", "name") { .text($0.0) }, .init("VALUE", "value") { .text($0.1) },
            .init("SOURCE", "source") { .text($0.2 && isOfSubject ? "subject" : "default") },
        ]).write(rows, session)
        return .success
    }
}

// A subject of nil stands for the registry's defaults.
extension SchemaRegistry {
    /// nil if the subject has none of its own.
    func config(of subject: String?) async throws -> JSONMembers? {
        try await unlessMissing { try await connection.call("GET", Self.path("config", subject)) }?
            .members
    }

    /// - Parameter config: as `config(of:)` returns it.
    func setConfig(_ config: JSONMembers, of subject: String?) async throws {
        var body = config
        (body["compatibility"], body["compatibilityLevel"]) = (config["compatibilityLevel"], nil)
        try await connection.call("PUT", Self.path("config", subject), body: .object(body))
    }

    /// nil if the subject has none of its own, or the registry knows no modes.
    func mode(of subject: String?) async throws -> String? {
        do {
            return try await connection.call("GET", Self.path("mode", subject))["mode"]?.text
        } catch let error as SchemaRegistryError where error.kind == .notFound || error.code == 404
        {
            return nil
        }
    }

    /// - Parameter mode: nil to unset it.
    func setMode(_ mode: String?, of subject: String?, force: Bool = false) async throws {
        let path = Self.path("mode", subject)
        guard let mode else {
            _ = try await unlessMissing { try await connection.call("DELETE", path) }
            return
        }
        try await connection.call(
            "PUT", path, query: force ? [("force", "true")] : [], body: ["mode": .string(mode)])
    }

    private static func path(_ route: String, _ subject: String?) -> [String] {
        [route] + (subject.map { [$0] } ?? [])
    }
}
