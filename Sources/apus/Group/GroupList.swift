internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus group list`.
struct GroupList: ClusterCommand {
    static let help = """
        usage: apus group list [OPTION]...

        Lists groups with their members and their lag. A dash means not known.

          --state STATE           only those in this state: Stable, Empty, ...
          --sort COLUMN           by a column's name; the largest number first
          --human                 rounds: 1.2M, 3.4 GiB
          --watch                 refreshes every two seconds

          $ apus group list --sort lag --watch

        """

    static let options = [Option("--state", "STATE")] + Listing<Row>.options

    private static let states = [
        "Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling",
        "NotReady", "Dead",
    ]

    private struct Row {
        let group: ListedGroup
        let members: Int64?
        let lag: Int64?
    }

    private let state: String?
    private let listing: Listing<Row>

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        state = try options.value(
            "--state", expecting: "one of \(Self.states.joined(separator: ", "))"
        ) { text in
            Self.states.map { $0.lowercased() }.first { $0 == text.lowercased() }
        }
        listing = try Listing(
            options,
            [
                .init("GROUP", "group") { .text($0.group.id) },
                .init("STATE", "state") { .text($0.group.state) },
                .init("TYPE", "type") { .text($0.group.type) },
                .init("PROTOCOL", "protocolType") { .text($0.group.protocolType) },
                .init("COORDINATOR", "coordinator") {
                    .number(Int64($0.group.coordinator.rawValue))
                },
                .init("MEMBERS", "members") { .number($0.members) },
                .init("LAG", "lag") { .count($0.lag) },
            ])
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let listed = try await session.admin.listGroups()
        let groups = listed.groups.filter { state == nil || state == $0.state?.lowercased() }
        let described = try await session.admin.describe(groups: groups.map(\.id))
        let topics = try await session.cluster.describe(topics: nil, by: session.deadline).topics
        let names = Set(topics.map(\.name))
        let starts = try await session.knownOffsets(of: topics, at: .earliest)
        let ends = try await session.knownOffsets(of: topics, at: .latest)
        let gaps = try await session.admin.gaps(below: ends)
        var rows: [Row] = []
        for group in groups {
            let description = try? described[group.id]?.get()
            let members = description?.members.count
            let lags = await session.lags(
                of: group.id, description, starts: starts, ends: ends, gaps: gaps
            )
            .filter { names.contains($0.key) }
            rows.append(
                Row(
                    group: group, members: members.map { Int64($0) },
                    lag: lags.isEmpty ? nil : lags.total(\.value)))
        }
        listing.write(rows, session)
        return listed.failures.reduce(.success) { $0.combined(with: session.say($1)) }
    }
}
