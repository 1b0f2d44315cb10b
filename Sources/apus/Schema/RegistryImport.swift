internal import ApusArguments
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// The two registries of `compare` and `import`.
private struct RegistryPair {
    static let options = RegistryOptions.known + [Option("--source-config", "FILE")]
    static let help = """
          --source-config FILE
                              the login and TLS settings for URL
        \(RegistryOptions.help)
        """

    private let registry: RegistryOptions
    private let url: String
    private let file: String?

    init(_ options: Options) throws(UsageError) {
        // Not by `operand`, whose error would quote a password.
        guard options.operands.count == 1 else {
            throw UsageError(reason: "name one URL, that of the other registry")
        }
        (url, file) = (options.operands[0], options.text("--source-config"))
        registry = try RegistryOptions(options)
    }

    func connect(_ shell: Shell) throws(UsageError) -> (source: SchemaRegistry, own: SchemaRegistry)
    {
        let pair = (try registry.connect(to: url, file: file, shell), try registry.connect(shell))
        guard pair.0.connection.url != pair.1.connection.url else {
            throw UsageError(
                reason: "both registries are \(pair.0.connection.url); add --registry URL")
        }
        return pair
    }
}

/// `apus schema compare`.
struct RegistryCompare: ClusterCommand {
    static let help = """
        usage: apus schema compare URL [OPTION]...

        Lists how the registry differs from the one at URL: in versions, ids, schemas,
        deletions and levels. Layout does not count. Exit code 1 means that it differs.

        \(RegistryPair.help)

          $ apus schema compare http://old-registry:8081

        """

    static let options = RegistryPair.options

    private let pair: RegistryPair

    init(_ options: Options) throws(UsageError) { pair = try RegistryPair(options) }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (source, own) = try pair.connect(session.shell)
        let contents = try await RegistryContents(of: source)
        let differences = contents.differences(in: try await RegistryContents(of: own))
        guard differences.isEmpty else {
            differences.write(session)
            return .failed
        }
        if !session.usesJSON {
            session.output.write(
                line: "no difference in \(contents.entries.count.counted("version"))")
        }
        return .success
    }
}

/// `apus schema import`. It can be run again, and then copies what is new.
struct RegistryImport: ClusterCommand {
    static let help = """
        usage: apus schema import URL [--execute] [OPTION]...

        Copies the registry at URL with its ids, versions, deletions and levels, so
        that its records can be read. Run it again to copy what is new. If an id or a
        version means something else here, it changes nothing.

          --execute           does it; else it only shows what it would do
        \(RegistryPair.help)

          $ apus schema import http://old-registry:8081 --execute

        """

    static let options = RegistryPair.options + [Option("--execute")]

    private let pair: RegistryPair
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        (pair, executes) = (try RegistryPair(options), options.has("--execute"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (source, own) = try pair.connect(session.shell)
        let (wanted, present) = (
            try await RegistryContents(of: source), try await RegistryContents(of: own)
        )
        let conflicts =
            wanted.differences(in: present).filter { $0.kind == .conflict }
            + Self.takenIDs(wanted, present)
        guard conflicts.isEmpty else {
            conflicts.write(session)
            session.note("nothing was changed; import into an empty registry")
            return .failed
        }
        let ordered = try Self.inOrderOfReferences(wanted)
        let missing = ordered.filter { present[$0.schema.place] == nil }
        // Those that refer to others go first, since a version in use cannot be deleted.
        let deletions = ordered.reversed().filter {
            $0.isDeleted && present[$0.schema.place]?.isDeleted != true
        }
        var configs = wanted.configs.filter { present.configs[$0.key] != $0.value }
            .sorted { $0.key < $1.key }.map { (subject: Optional($0.key.text), config: $0.value) }
        if let defaults = wanted.defaults, defaults != present.defaults {
            configs.append((nil, defaults))
        }
        if executes {
            try await copy(missing.map(\.schema), to: own, session)
            for (schema, _) in deletions {
                let path = ["subjects", schema.subject, "versions", "\(schema.version)"]
                try await own.connection.call("DELETE", path)
            }
            for (subject, config) in configs { try await own.setConfig(config, of: subject) }
        }
        report(missing.count, deletions.count, configs.count, session)
        return .success
    }

    private func report(_ copied: Int, _ deleted: Int, _ configs: Int, _ session: ClusterSession) {
        guard !session.usesJSON else {
            return session.write([
                "versions": .integer(copied), "deletions": .integer(deleted),
                "levels": .integer(configs), "executed": .bool(executes),
            ])
        }
        session.output.write(
            line: "\(executes ? "copied" : "would copy") \(copied.counted("version")), "
                + "\(deleted.counted("deletion")) and \(configs.counted("level"))")
        if !executes { session.writeDryRun("copies") }
    }

    /// A subject is in the mode IMPORT only while its versions are written.
    private func copy(
        _ versions: [SchemaVersion], to registry: SchemaRegistry, _ session: ClusterSession
    )
        async throws
    {
        var rest = versions[...]
        while let subject = rest.first?.subject {
            let run = rest.prefix { $0.subject.exact == subject.exact }
            rest = rest[run.endIndex...]
            // That mode is left over from a run that was interrupted.
            let before = try await registry.mode(of: subject).flatMap { $0 == "IMPORT" ? nil : $0 }
            try await registry.setMode("IMPORT", of: subject, force: true)
            for schema in run {
                var body = schema.source.request
                for name in ["id", "version", "metadata", "ruleSet"] {
                    body[name] = schema.response[name]
                }
                do {
                    try await registry.connection.call(
                        "POST", ["subjects", subject, "versions"], body: .object(body))
                } catch {
                    session.note("stopped at \(schema.place); the same command goes on from there")
                    try? await registry.setMode(before, of: subject)
                    throw error
                }
            }
            try await registry.setMode(before, of: subject)
        }
    }

    /// The versions to copy whose id another subject uses here, for another schema.
    private static func takenIDs(_ wanted: RegistryContents, _ present: RegistryContents)
        -> [RegistryContents.Difference]
    {
        func key(_ schema: SchemaVersion) -> SubjectVersion {
            SubjectVersion(SubjectVersion.context(of: schema.subject), schema.id)
        }
        let owners = Dictionary(present.entries.map { (key($0.schema), $0.schema) }) { first, _ in
            first
        }
        return wanted.entries.compactMap { schema, _ in
            guard present[schema.place] == nil, let owner = owners[key(schema)],
                wanted.difference(of: owner, in: present, from: schema) != nil
            else { return nil }
            return RegistryContents.Difference(
                kind: .conflict, subject: schema.subject, version: schema.version,
                detail: "id \(schema.id) is that of \(owner.place)")
        }
    }

    /// Each version comes after those that it refers to, and after its subject's earlier ones.
    private static func inOrderOfReferences(_ contents: RegistryContents) throws
        -> [RegistryContents.Entry]
    {
        var (ordered, done) = ([RegistryContents.Entry](), Set<SubjectVersion>())
        var waiting = contents.entries
        while let first = waiting.first {
            var (blocked, later) = (Set<ExactString>(), [RegistryContents.Entry]())
            for entry in waiting {
                let subject = entry.schema.subject
                let targets = entry.schema.source.references.map { $0.target.near(subject) }
                if !blocked.contains(subject), targets.allSatisfy(done.contains) {
                    ordered.append(entry)
                    done.insert(entry.schema.place)
                } else {
                    blocked.insert(subject)
                    later.append(entry)
                }
            }
            guard later.count < waiting.count else {
                throw SchemaRegistryError(
                    .invalidSchema,
                    "\(first.schema.place) refers to a version that the source lacks")
            }
            waiting = later
        }
        return ordered
    }
}
