internal import ApusArguments
internal import ApusClient

/// `apus acl`: who may do what.
enum ACLCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "acl",
            commands: [("list", ACLList.self), ("add", ACLAdd.self), ("remove", ACLRemove.self)])
    }
}

/// `apus acl list`.
struct ACLList: ClusterCommand {
    static let help = """
        usage: apus acl list [OPTION]...

        Lists access rules; options narrow the list. For a resource it shows every rule
        that applies to it, also by a prefix or by '*'.

          --principal PRINCIPAL   whether allowed or denied
        \(ACLSelection.help)

          $ apus acl list --topic orders

        """

    static let options = ACLSelection.filterOptions

    private let filters: [ACL]

    init(_ options: Options) throws(UsageError) {
        filters = try ACLSelection(options, pattern: .match).rules
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        session.write(try await session.acls(matching: filters))
        return .success
    }
}

/// `apus acl add`.
struct ACLAdd: ClusterCommand {
    static let help = """
        usage: apus acl add OPTION...

        Adds access rules and prints them. Deny takes precedence over allow.

        \(ACLSelection.help)

          $ apus acl add --allow User:alice --producer --topic orders
          $ apus acl add --allow User:bob --consumer --topic orders --group billing

        """

    static let options = ACLSelection.options

    private let rules: [ACL]

    init(_ options: Options) throws(UsageError) {
        rules = try ACLSelection(options, pattern: .literal).rules
        for rule in rules {
            if rule.principal == nil {
                throw UsageError(
                    reason: "no principal given; add --allow User:NAME or --deny User:NAME")
            }
            guard let name = rule.name else {
                throw UsageError(
                    reason:
                        "no resource given; add --topic, --group, --transactional-id or --cluster")
            }
            if rule.operation == .any {
                throw UsageError(
                    reason: "no operation given; add --producer, --consumer or --operation NAME")
            }
            if name.hasSuffix("*"), name != "*" {
                throw UsageError(
                    reason:
                        "\(name): a * is a wildcard only alone; use \(name.dropLast()) with --prefixed"
                )
            }
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.admin.add(rules)
        session.write(rules)
        return .success
    }
}

/// `apus acl remove`.
struct ACLRemove: ClusterCommand {
    static let help = """
        usage: apus acl remove OPTION... [--execute]

        Shows the rules that match all options; --execute removes them.

          --principal PRINCIPAL   whether allowed or denied
        \(ACLSelection.help)

          $ apus acl remove --principal User:alice --execute

        """

    static let options = ACLSelection.filterOptions + [Option("--execute", or: ["--force"])]

    private let filters: [ACL]
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        filters = try ACLSelection(options, pattern: .literal).rules
        executes = options.has("--execute")
        if filters.contains(where: { $0.name == nil && $0.principal == nil }) {
            throw UsageError(reason: "no filter given; add a principal or a resource")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let rules =
            try await executes
            ? session.admin.removeACLs(matching: filters) : session.acls(matching: filters)
        if rules.isEmpty {
            throw ClientError.invalid("no rule matches; apus acl list shows all rules")
        }
        session.write(rules)
        if !executes { session.writeDryRun("removes these") }
        return .success
    }
}

extension ClusterSession {
    func acls(matching filters: [ACL]) async throws -> [ACL] {
        var found: [ACL] = []
        for filter in filters { found += try await admin.acls(matching: filter) }
        return found
    }

    fileprivate func write(_ rules: [ACL]) {
        let listing = Listing<ACL>([
            .init("PRINCIPAL", "principal") { .text($0.principal) },
            .init("RESOURCE", "resource") { .text(ACL.word($0.resource)) },
            .init("NAME", "name") { .text($0.name) },
            .init("PATTERN", "pattern") { .text(ACL.word($0.pattern)) },
            .init("PERMISSION", "permission") { .text(ACL.word($0.permission)) },
            .init("OPERATION", "operation") { .text(ACL.word($0.operation)) },
            .init("HOST", "host") { .text($0.host ?? "*") },
        ])
        listing.write(listing.sorted(Set(rules)), self)
    }
}
