internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// `apus topic describe`.
struct TopicDescribe: ClusterCommand {
    static let help = """
        usage: apus topic describe TOPIC... [OPTION]...

        Shows a topic's settings, and leader, replicas and offsets of each partition.

          --all-settings          also shows inherited settings

          $ apus topic describe orders

        """

    static let options = [.topicOperand, Option("--all-settings")]

    private let topics: [String]
    private let showsAllSettings: Bool

    /// A topic with all that is said about it.
    private struct Described {
        let topic: ClusterMetadata.Topic
        let settings: [Setting]
        /// Replicas that are out of sync and miss nothing.
        let eligible: [PartitionIndex: [BrokerID]]
        let starts: [TopicPartition: Offset]
        let ends: [TopicPartition: Offset]
        let gaps: [TopicPartition: OffsetGaps]

        func partition(_ index: PartitionIndex) -> TopicPartition {
            TopicPartition(topic: topic.name, partition: index)
        }

        /// Offsets between start and end, without gaps: records, but for those that compaction took away and
        /// transactions' markers.
        func count(_ index: PartitionIndex) -> Int64? {
            let id = partition(index)
            return Offset.count(from: starts[id], to: ends[id], without: gaps[id])
        }

        /// What is wrong with a partition, the worst first; nil where nothing is.
        func state(of partition: ClusterMetadata.Partition) -> String? {
            guard let state = plainState(of: partition) else { return nil }
            let others = eligible[partition.index] ?? []
            return others.isEmpty ? state : "\(state), \(others.list) eligible to lead"
        }

        private func plainState(of partition: ClusterMetadata.Partition) -> String? {
            let minimum = settings.first { $0.name == "min.insync.replicas" }?.value
            let needed = min(minimum.flatMap { Int($0) } ?? 1, partition.replicas.count)
            if partition.leader == nil { return "offline" }
            if partition.inSync.count < needed { return "under minimum" }
            return partition.inSync.count < partition.replicas.count ? "under-replicated" : nil
        }
    }

    init(_ options: Options) throws(UsageError) {
        topics = try options.operands("TOPIC")
        showsAllSettings = options.has("--all-settings")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        let known = try await session.cluster.describe(topics: topics, by: session.deadline)
        let settings = try await session.admin.settings(of: known.topics.map(\.name))
        var led: [TopicPartition] = []
        var leaderless: [TopicPartition] = []
        for topic in known.topics {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                if partition.leader == nil { leaderless.append(id) } else { led.append(id) }
            }
        }
        var starts = try await session.admin.offsets(of: led, at: .earliest)
        let ends = try await session.admin.offsets(of: led, at: .latest)
            // Whoever leads a partition gives both or neither: one complaint is enough.
            .compactMapValues { try? $0.get() ?? nil }
        let gaps = try await session.admin.gaps(below: ends)
        // Not asked for: the answer would be awaited for all the time there is.
        for partition in leaderless {
            starts[partition] = .failure(.invalid("partition \(partition) has no leader"))
        }
        let byName = Dictionary(known.topics.map { ($0.name.exact, $0) }) { first, _ in first }
        var isFirst = true
        for name in topics {
            let topic: ClusterMetadata.Topic
            do { topic = try byName[name.exact] ?? known.topic(name) } catch {
                code = code.combined(with: session.say(error))
                continue
            }
            let isWell = topic.partitions.allSatisfy { $0.inSync.count == $0.replicas.count }
            var eligible: [PartitionIndex: [BrokerID]] = [:]
            if !isWell { eligible = try await session.admin.eligibleLeaders(of: name) }
            let own = topic.partitionIDs.compactMap { id in starts[id].map { (id, $0) } }
            let described = Described(
                topic: topic,
                settings: session.value(of: settings[name], &code) ?? [],
                eligible: eligible,
                starts: session.offsets(Dictionary(own) { first, _ in first }, &code),
                ends: ends, gaps: gaps)
            if session.usesJSON {
                writeJSON(described, session.output)
            } else {
                if !isFirst { session.output.write("\n") }
                write(described, session.output)
            }
            isFirst = false
        }
        return code
    }

    private func shown(_ settings: [Setting]) -> [Setting] {
        settings.filter { showsAllSettings || $0.source == .own }
    }

    private func write(_ described: Described, _ output: Output) {
        let topic = described.topic
        let count = topic.partitions.count
        output.write("topic \(topic.name)  id \(topic.id)  partitions \(count)")
        output.write("  replicas \(topic.replicationFactor)\n")
        for setting in shown(described.settings) {
            output.write("  \(setting.name)=\(setting.value ?? "(hidden)")".printable)
            output.write(setting.source == .own ? "\n" : "  (\(setting.source.name))\n")
        }
        let states = topic.partitions.map { described.state(of: $0) }
        // Nothing is said of a topic that is well.
        let isWell = states.allSatisfy { $0 == nil }
        var table = Table(
            ["PARTITION", "LEADER", "REPLICAS", "IN SYNC", "START", "END", "COUNT"]
                + (isWell ? [] : ["STATE"]), rightAligned: [0, 1, 4, 5, 6])
        for (partition, state) in zip(topic.partitions, states) {
            let place = described.partition(partition.index)
            table.add(
                [
                    "\(partition.index)", partition.leader.text,
                    partition.replicas.list, partition.inSync.list, described.starts[place].text,
                    described.ends[place].text, described.count(partition.index).text,
                ] + (isWell ? [] : [state ?? ""]))
        }
        table.write(to: output)
    }

    private func writeJSON(_ described: Described, _ output: Output) {
        let topic = described.topic
        var object = JSONObject(output)
        object.add("topic", topic.name)
        object.add("id", topic.id == .zero ? nil : topic.id.description)
        object.add("internal", topic.isInternal)
        object.add("replicationFactor", Int64(topic.replicationFactor))
        object.add("settings", each: shown(described.settings)) { setting in
            var entry = JSONObject(output)
            entry.add("name", setting.name)
            entry.add("value", setting.value)
            entry.add("source", setting.source.name)
            entry.end(line: false)
        }
        object.add("partitions", each: topic.partitions) { partition in
            let place = described.partition(partition.index)
            var entry = JSONObject(output)
            entry.add("partition", Int64(partition.index.rawValue))
            entry.add("leader", partition.leader.map { Int64($0.rawValue) })
            entry.add("replicas", each: partition.replicas) { output.write(Int64($0.rawValue)) }
            entry.add("inSync", each: partition.inSync) { output.write(Int64($0.rawValue)) }
            entry.add("start", described.starts[place]?.rawValue)
            entry.add("end", described.ends[place]?.rawValue)
            entry.add("state", described.state(of: partition))
            entry.end(line: false)
        }
        object.end()
    }
}

extension Setting.Source {
    fileprivate var name: String {
        switch self {
        case .own: "topic"
        case .allBrokers, .file: "broker"
        case .defaultValue: "default"
        }
    }
}
