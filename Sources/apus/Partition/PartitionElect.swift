internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus partition elect`: shows which partitions would get another leader, and with `--execute` has them elected.
struct PartitionElect: ClusterCommand {
    static let help = """
        usage: apus partition elect [TOPIC[:PARTITIONS]]... [OPTION]...

        Moves the leadership of partitions back to their preferred replicas.

          --unclean               partitions without a leader get the live replica with
                                  the best log: records may be lost
          --leader BROKER         with --unclean: elects this replica instead
          --execute               runs the election; otherwise nothing is changed

          $ apus partition elect orders --execute

        """

    static let options = [Option("--unclean"), Option("--leader", "BROKER"), Option("--execute")]

    private let selections: [PartitionSelection]
    private let isUnclean: Bool
    private let named: BrokerID?
    private let executes: Bool

    private struct Change {
        let partition: TopicPartition
        let leader: BrokerID?
        let next: BrokerID
        let isInSync: Bool
        let isLive: Bool
        /// Empty unless the election is unclean.
        let replicas: [UncleanElectionPlan.Replica]
    }

    init(_ options: Options) throws(UsageError) {
        selections = try options.partitionSelections()
        (isUnclean, executes) = (options.has("--unclean"), options.has("--execute"))
        named = try options.value("--leader", expecting: "a broker's id") {
            Int32($0).map { BrokerID($0) }
        }
        if named != nil, !isUnclean { throw UsageError(reason: "--leader needs --unclean") }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.cluster.describe(topics: nil, by: session.deadline)
        let live = Set(try await session.admin.brokers().filter { !$0.isFenced }.map(\.id))
        let meant = Set(try selections.partitions(in: known))
        let partitions = known.topics.flatMap { zip($0.partitionIDs, $0.partitions) }
            .filter { meant.contains($0.0) }
        let leaderless = partitions.filter { isUnclean && $0.1.leader == nil }
        let plan = try await UncleanElectionPlan(
            Dictionary(leaderless, uniquingKeysWith: { $1 }), live: live, named: named,
            session.admin)
        let changes = partitions.compactMap { change(of: $1, $0, live, plan) }
        let possible = changes.filter { isUnclean || $0.isInSync }.map(\.partition)
        var failures: [TopicPartition: ClientError] = [:]
        if executes, !possible.isEmpty {
            failures = try await session.admin.electLeaders(
                of: possible, isUnclean: isUnclean, leaders: plan.namedLeaders)
        }
        let code = failures.sorted { $0.key < $1.key }.reduce(ExitCode.success) {
            $0.combined(with: session.say($1.value))
        }
        write(changes, session, elected: executes ? Set(possible).subtracting(failures.keys) : nil)
        return code
    }

    /// What an election would change; nil where nothing.
    private func change(
        of partition: ClusterMetadata.Partition, _ id: TopicPartition, _ live: Set<BrokerID>,
        _ plan: UncleanElectionPlan
    ) -> Change? {
        let next =
            isUnclean ? plan.leaders[id] : partition.replicas.first
        guard let next, isUnclean ? partition.leader == nil : partition.leader != next else {
            return nil
        }
        return Change(
            partition: id,
            leader: partition.leader, next: next,
            isInSync: partition.inSync.contains(next) && live.contains(next),
            isLive: live.contains(next), replicas: plan.replicas[id] ?? [])
    }

    private func write(
        _ changes: [Change], _ session: ClusterSession, elected: Set<TopicPartition>?
    ) {
        let output = session.output
        if session.usesJSON {
            for change in changes {
                var object = JSONObject(output)
                object.add(change.partition)
                object.add("leader", change.leader.map { Int64($0.rawValue) })
                object.add("new", Int64(change.next.rawValue))
                object.add("inSync", change.isInSync)
                object.add("executed", elected?.contains(change.partition) ?? false)
                if isUnclean {
                    object.add("replicas", each: change.replicas) { write($0, output) }
                }
                object.end()
            }
            return
        }
        if changes.isEmpty { return output.write("nothing to do\n") }
        var table = Table(
            ["TOPIC", "PARTITION", "LEADER", "NEW", "NOTE"] + (isUnclean ? ["ENDS"] : []),
            rightAligned: [1, 2, 3])
        for change in changes {
            let loss =
                isUnclean
                ? "records may be lost"
                : change.isLive
                    ? "not in sync: it cannot lead yet" : "broker \(change.next) is down"
            let row = [
                change.partition.topic, "\(change.partition.partition)", change.leader.text,
                "\(change.next)", change.isInSync ? "" : loss,
            ]
            let ends = change.replicas.map(\.text).joined(separator: ", ")
            table.add(isUnclean ? row + [ends] : row)
        }
        table.write(to: output)
        output.write(
            elected.map { "\($0.count.counted("partition")) with a new leader\n" }
                ?? "nothing was changed; the same command with --execute does it\n")
    }

    private func write(_ replica: UncleanElectionPlan.Replica, _ output: Output) {
        var object = JSONObject(output)
        object.add("broker", Int64(replica.broker.rawValue))
        object.add("live", replica.isLive)
        object.add("lastEpoch", replica.end.map { Int64($0.rank.rawValue) })
        object.add("endOffset", replica.end?.offset.rawValue)
        object.end(line: false)
    }
}

extension UncleanElectionPlan.Replica {
    fileprivate var text: String {
        guard let end else { return "\(broker): \(isLive ? "unknown" : "down")" }
        return "\(broker): \(end.offset)"
            + (end.rank == .none ? "" : " (epoch \(end.rank))")
    }
}
