internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus quota`: how much clients may ask of each broker.
enum QuotaCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "quota",
            commands: [
                ("list", QuotaList.self), ("set", QuotaSet.self), ("unset", QuotaUnset.self),
            ])
    }
}

/// `apus quota list`.
struct QuotaList: ClusterCommand {
    static let help = """
        usage: apus quota list [WHO]

        WHO is --user NAME, --client-id NAME, both, or --ip ADDRESS. --default-user,
        --default-client-id and --default-ip apply to those without their own quota.

          $ apus quota list --user alice

        """

    static let options = QuotaChange.options

    private let filter: QuotaSetting.Entity

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        filter = try QuotaChange.entity(options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        func name(_ kind: String) -> (QuotaSetting) -> Cell {
            { .text($0.entity[kind].map { $0 ?? "<default>" }) }
        }
        let listing = Listing<QuotaSetting>([
            .init("USER", "user", name("user")), .init("CLIENT-ID", "clientId", name("client-id")),
            .init("IP", "ip", name("ip")),
            .init("QUOTA", "name") { .text($0.name) },
            .init("VALUE", "value") { .decimal($0.value) },
        ])
        listing.write(listing.sorted(try await session.admin.quotas(of: filter)), session)
        return .success
    }
}

/// `apus quota set`.
struct QuotaSet: ClusterCommand {
    static let help = """
        usage: apus quota set WHO NAME=VALUE...

        WHO is --user NAME, --client-id NAME, both, or --ip ADDRESS. --default-user,
        --default-client-id and --default-ip apply to those without their own quota.
        Quotas apply per broker.

          producer_byte_rate, consumer_byte_rate
                                  bytes a second: 500000, 10MB, 1.5MiB
          request_percentage      percent of one thread's time
          controller_mutation_rate
                                  partitions created or deleted a second
          connection_creation_rate
                                  connections a second, for an address

          $ apus quota set --user alice producer_byte_rate=10MB
          $ apus quota set --default-ip connection_creation_rate=50

        """

    static let options = QuotaChange.options

    private let change: QuotaChange

    init(_ options: Options) throws(UsageError) {
        var values: [(name: String, value: Double?)] = []
        for text in try options.operands("NAME=VALUE") {
            let (name, value) = try Options.pair(text)
            guard let number = Quantity.value(value) else {
                throw UsageError(
                    reason: "\(text): a number above 0 such as 50, 10MB or 1.5MiB expected")
            }
            values.append((name, number))
        }
        change = try QuotaChange(options, values)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode { try await change.run(session) }
}

/// `apus quota unset`.
struct QuotaUnset: ClusterCommand {
    static let help = """
        usage: apus quota unset WHO NAME...

        WHO is --user NAME, --client-id NAME, both, or --ip ADDRESS. --default-user,
        --default-client-id and --default-ip apply to those without their own quota.

          $ apus quota unset --user alice producer_byte_rate

        """

    static let options = QuotaChange.options

    private let change: QuotaChange

    init(_ options: Options) throws(UsageError) {
        change = try QuotaChange(options, options.operands("NAME").map { ($0, nil) })
    }

    func run(_ session: ClusterSession) async throws -> ExitCode { try await change.run(session) }
}

/// New quotas for one entity. A nil value removes one.
private struct QuotaChange {
    private static let kinds = ["user", "client-id", "ip"]
    static let options = kinds.flatMap { [Option("--\($0)", "NAME"), Option("--default-\($0)")] }

    private let entity: QuotaSetting.Entity
    private let values: [(name: String, value: Double?)]

    static func entity(_ options: Options) throws(UsageError) -> QuotaSetting.Entity {
        var entity: QuotaSetting.Entity = [:]
        for kind in kinds where options.has("--\(kind)") || options.has("--default-\(kind)") {
            try options.refuse("--\(kind)", with: "--default-\(kind)")
            entity[kind] = .some(options.text("--\(kind)"))
        }
        if entity["ip"] != nil, entity.count > 1 {
            throw UsageError(
                reason: "an address cannot be combined with a user or a client id")
        }
        return entity
    }

    init(_ options: Options, _ values: [(name: String, value: Double?)]) throws(UsageError) {
        entity = try Self.entity(options)
        self.values = values
        if entity.isEmpty {
            throw UsageError(reason: "no entity given; add --user, --client-id or --ip")
        }
        let names =
            entity["ip"] != nil
            ? ["connection_creation_rate"]
            : [
                "producer_byte_rate", "consumer_byte_rate", "request_percentage",
                "controller_mutation_rate",
            ]
        if let wrong = values.first(where: { !names.contains($0.name) }) {
            throw UsageError(reason: "\(wrong.name): \(names.joined(separator: " or ")) expected")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.admin.alterQuotas(of: entity, values)
        let listing = Listing<(name: String, value: Double?)>([
            .init("QUOTA", "name") { .text($0.name) },
            .init("VALUE", "value") { $0.value.map(Cell.decimal) ?? .number(nil) },
        ])
        listing.write(values, session)
        return .success
    }
}
