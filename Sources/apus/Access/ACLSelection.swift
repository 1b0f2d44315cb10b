internal import ApusArguments
internal import ApusClient

/// The rules that a command line of `apus acl` names. What it leaves out is open, as in a filter.
struct ACLSelection {
    static let help = """
          --allow PRINCIPAL, --deny PRINCIPAL
                                  User:NAME, or 'User:*' for all; may be repeated
          --topic NAME, --group NAME, --transactional-id NAME, --cluster
                                  the resource; '*' for all; may be repeated
          --prefixed              NAME is a prefix
          --producer              Write, Describe and Create on the topic; Write and
                                  Describe on the transactional id
          --consumer              Read and Describe on the topic, Read on the group
          --operation NAME        Read, Write, Alter, All, ...; may be repeated
          --host ADDRESS          the client's address
        """

    static let options = [
        Option("--allow", "PRINCIPAL", repeats: true, or: ["--allow-principal"]),
        Option("--deny", "PRINCIPAL", repeats: true, or: ["--deny-principal"]),
        Option("--topic", "NAME", repeats: true), Option("--group", "NAME", repeats: true),
        Option("--transactional-id", "NAME", repeats: true), Option("--cluster"),
        Option("--prefixed"),
        Option("--operation", "NAME", repeats: true), Option("--producer"), Option("--consumer"),
        Option("--host", "ADDRESS"),
    ]
    static let filterOptions = options + [Option("--principal", "PRINCIPAL", repeats: true)]

    /// What each role needs, as kafka-acls.sh grants it.
    static let roles: [(option: String, needs: [ACL.Resource: [ACL.Operation]])] = [
        (
            "--producer",
            [.topic: [.write, .describe, .create], .transactionalId: [.write, .describe]]
        ),
        ("--consumer", [.topic: [.read, .describe], .group: [.read]]),
    ]

    /// One for each resource, operation and principal; never none.
    private(set) var rules: [ACL] = []

    /// - Parameter pattern: how names are meant without `--prefixed`.
    init(_ options: Options, pattern: ACL.Pattern) throws(UsageError) {
        try options.expectNoOperands()
        var rule = ACL()
        rule.host = options.text("--host")
        for (resource, name) in Self.resources(options) {
            (rule.resource, rule.name) = (resource, name)
            rule.pattern = name == nil ? .any : pattern
            if options.has("--prefixed"), resource != .cluster { rule.pattern = .prefixed }
            for operation in try Self.operations(on: resource, options) {
                for (permission, principal) in try Self.principals(options) {
                    (rule.operation, rule.permission, rule.principal) = (
                        operation, permission, principal
                    )
                    if !rules.contains(rule) { rules.append(rule) }
                }
            }
        }
    }

    static func resources(_ options: Options) -> [(ACL.Resource, String?)] {
        let kinds: [(String, ACL.Resource)] = [
            ("--topic", .topic), ("--group", .group), ("--transactional-id", .transactionalId),
        ]
        var found: [(ACL.Resource, String?)] =
            options.has("--cluster") ? [(.cluster, "kafka-cluster")] : []
        for (option, kind) in kinds { found += options.texts(option).map { (kind, $0) } }
        return found.isEmpty ? [(.any, nil)] : found
    }

    static func principals(_ options: Options) throws(UsageError) -> [(
        ACL.Permission, String?
    )] {
        var found: [(ACL.Permission, String?)] = []
        for (option, permission) in [
            ("--allow", ACL.Permission.allow), ("--deny", .deny), ("--principal", .any),
        ] {
            for principal in options.texts(option) {
                let parts = principal.split(separator: ":", maxSplits: 1)
                // The cluster would take "user:alice", and never match it.
                guard parts.count == 2, parts[0] == "User" || parts[0].lowercased() != "user" else {
                    throw UsageError(
                        reason: "\(option) \(principal): did you mean User:\(parts.last ?? "NAME")?"
                    )
                }
                found.append((permission, principal))
            }
        }
        return found.isEmpty ? [(.any, nil)] : found
    }

    /// Those of `--operation`.
    static func namedOperations(_ options: Options) throws(UsageError) -> [ACL.Operation] {
        let known = ACL.Operation.allCases.filter { $0 != .unknown && $0 != .any }
        var found: [ACL.Operation] = []
        for text in options.texts("--operation") {
            let letters = text.lowercased().filter(\.isLetter)
            guard let operation = known.first(where: { "\($0)".lowercased() == letters }) else {
                throw UsageError(
                    reason:
                        "--operation \(text): one of \(known.map(ACL.word).joined(separator: ", ")) expected"
                )
            }
            found.append(operation)
        }
        return found
    }

    private static func operations(on resource: ACL.Resource, _ options: Options) throws(UsageError)
        -> [ACL.Operation]
    {
        var found = try namedOperations(options)
        let given = roles.filter { options.has($0.option) }
        if given.isEmpty { return found.isEmpty ? [.any] : found }
        found += given.flatMap { $0.needs[resource] ?? [] }
        guard !found.isEmpty, options.has("--topic"),
            options.has("--group") || !options.has("--consumer")
        else {
            throw UsageError(
                reason:
                    "use --producer with --topic and perhaps --transactional-id, --consumer with --topic and --group"
            )
        }
        return found
    }
}

extension ACL {
    /// A part of a rule as Kafka's tools spell it: `DescribeConfigs`.
    static func word(_ part: some RawRepresentable) -> String {
        let name = "\(part)"
        return name.prefix(1).uppercased() + name.dropFirst()
    }
}
