internal import ApusArguments
internal import ApusClient
internal import ApusHealth
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus top`.
struct TopCommand: ClusterCommand {
    static let help = """
        usage: apus top [OPTION]...

        Lists the busiest clients of the whole cluster, with their rates per second over
        the last 15 to 30 s. Clients with a sign of trouble come first, such as a tight
        poll loop, tiny batches, rebalancing or being throttled. It needs Apus brokers,
        and Describe on the cluster.

          --limit N               lists so many clients; default 20
          --nodes                 also lists the nodes' requests to each other
          --sort COLUMN           sorts by a column, such as requests, in or out
          --human                 rounds numbers, as in 1.5 MiB
          --watch                 refreshes every two seconds

          $ apus top --watch
          $ apus top --sort in --limit 5 --json

        """

    static let options = [Option("--limit", "N"), Option("--nodes")] + Listing<BusyClient>.options

    private let listing: Listing<BusyClient>
    private let limit: Int
    private let listsNodes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        listing = try Listing(options, Self.columns(usesJSON: options.has("--json")))
        limit = try options.number("--limit", in: 1...Int.max) ?? 20
        listsNodes = options.has("--nodes")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (responses, failures) = try await session.admin.clientLoads()
        if responses.isEmpty, let failure = failures.first { throw Self.explained(failure) }
        let all = BusyClient.ranked(responses)
        let listed = all.filter { listsNodes || !$0.isNode }
        listing.write(listed, limit: limit, session)
        if !session.usesJSON {
            if listed.count > limit {
                session.output.write(line: "and \(listed.count - limit) more; see --limit")
            }
            if listed.count < all.count { session.output.write(line: Self.summary(ofNodesIn: all)) }
        }
        var code = ExitCode.success
        for failure in failures { code = session.say(Self.explained(failure)) }
        if !failures.isEmpty { session.note("the clients of such a broker are not counted") }
        return code
    }

    private static func explained(_ failure: ClientError) -> ClientError {
        guard failure.isUnsupported else { return failure }
        return .invalid(
            "apus top needs Apus: a broker here is Kafka, or an older Apus, and does not count "
                + "what each client does")
    }

    /// Without an authorizer a client can pass for a node, so their load is never hidden.
    private static func summary(ofNodesIn clients: [BusyClient]) -> String {
        let nodes = clients.filter(\.isNode)
        let requests = whole(nodes.reduce(0) { $0 + $1.requests })
        let bytes = Cell.bytes(whole(nodes.reduce(0) { $0 + $1.bytesIn + $1.bytesOut }))
        return "between the nodes: \(requests) requests and \(bytes.shown(isHuman: true)) "
            + "a second; see --nodes"
    }

    /// Rounded up, so that nothing that happened shows as 0.
    private static func whole(_ rate: Double) -> Int64 { Int64(exactly: rate.rounded(.up)) ?? .max }

    private static func columns(usesJSON: Bool) -> [Listing<BusyClient>.Column] {
        let others = usesJSON ? nil : "(others)"
        return [
            .init("PRINCIPAL", "principal") { .text($0.principal ?? others) },
            .init("CLIENT", "clientId") { .text($0.clientID ?? others) },
            .init("ADDRESS", "address") { .text($0.address) },
            .init("SOFTWARE", "software") { .text($0.software) },
            .init("REQUESTS", "requests") { .count(whole($0.requests)) },
            .init("IN", "bytesIn") { .bytes(whole($0.bytesIn)) },
            .init("OUT", "bytesOut") { .bytes(whole($0.bytesOut)) },
            .init("ERRORS", "errors") { .count(whole($0.errors)) },
            .init("THROTTLED", "throttledPercent") { .number(whole($0.throttledPercent)) },
            .init("SIGNS", "signs") { .text($0.remark) },
            .init(nil, "lastError") { .text($0.lastError) },
            .init(nil, "connections") { .count(whole($0.connections)) },
            .init(nil, "batches") { .count(whole($0.batches)) },
            .init(nil, "emptyFetches") { .count(whole($0.emptyFetches)) },
            .init(nil, "rebalances") { .count(whole($0.rebalances)) },
            .init(nil, "node") { .flag($0.isNode) },
        ]
    }
}
