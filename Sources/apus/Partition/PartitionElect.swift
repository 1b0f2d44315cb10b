internal import ApusClient
internal import ApusPrimitives

/// `apus partition elect`: shows which partitions would get another leader, and with `--execute` has them elected.
struct PartitionElect: ClusterCommand {
    static let help = """
        usage: apus partition elect [TOPIC[:PARTITIONS]]... [OPTION]...

        Has partitions led by their first replicas again.

          --unclean               those without a leader get any replica that lives:
                                  records may be lost
          --execute               does it; without it nothing is changed

          $ apus partition elect orders --execute

        """

    static let options = [Option("--unclean"), Option("--execute")]

    private let selections: [PartitionSelection]
    private let isUnclean: Bool
    private let executes: Bool

    private struct Change {
        let partition: TopicPartition
        let leader: BrokerID?
        let next: BrokerID
        let isInSync: Bool
        let isLive: Bool
    }

    init(_ options: Options) throws(UsageError) {
        selections = try options.partitionSelections()
        (isUnclean, executes) = (options.has("--unclean"), options.has("--execute"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.cluster.describe(topics: nil, by: session.deadline)
        let live = Set(try await session.admin.brokers().filter { !$0.isFenced }.map(\.id))
        let meant = Set(try selections.partitions(in: known))
        let changes = known.topics.flatMap { topic in
            topic.partitions.compactMap { change(of: $0, in: topic.name, live) }
        }.filter { meant.contains($0.partition) }
        let possible = changes.filter { isUnclean || $0.isInSync }.map(\.partition)
        var failures: [TopicPartition: ClientError] = [:]
        if executes, !possible.isEmpty {
            failures = try await session.admin.electLeaders(of: possible, isUnclean: isUnclean)
        }
        let code = failures.sorted { $0.key < $1.key }.reduce(ExitCode.success) {
            $0.combined(with: session.say($1.value))
        }
        write(changes, session, elected: executes ? Set(possible).subtracting(failures.keys) : nil)
        return code
    }

    /// What an election would change; nil where nothing.
    private func change(
        of partition: ClusterMetadata.Partition, in topic: String, _ live: Set<BrokerID>
    ) -> Change? {
        let next =
            isUnclean ? partition.replicas.first(where: live.contains) : partition.replicas.first
        guard let next, isUnclean ? partition.leader == nil : partition.leader != next else {
            return nil
        }
        return Change(
            partition: TopicPartition(topic: topic, partition: partition.index),
            leader: partition.leader, next: next,
            isInSync: partition.inSync.contains(next) && live.contains(next),
            isLive: live.contains(next))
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
                object.end()
            }
            return
        }
        if changes.isEmpty { return output.write("nothing to do\n") }
        var table = Table(
            ["TOPIC", "PARTITION", "LEADER", "NEW", "NOTE"], rightAligned: [1, 2, 3])
        for change in changes {
            let loss =
                isUnclean
                ? "records may be lost"
                : change.isLive
                    ? "not in sync: it cannot lead yet" : "broker \(change.next) is down"
            table.add([
                change.partition.topic, "\(change.partition.partition)", change.leader.text,
                "\(change.next)", change.isInSync ? "" : loss,
            ])
        }
        table.write(to: output)
        output.write(
            elected.map { "\($0.count.counted("partition")) with another leader\n" }
                ?? "nothing was changed; the same command with --execute does it\n")
    }
}
