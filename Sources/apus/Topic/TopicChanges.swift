internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus topic create`.
struct TopicCreate: ClusterCommand {
    static let help = """
        usage: apus topic create TOPIC [OPTION]...

          --partitions N, --replication-factor N
                                  else the cluster's defaults
          --config NAME=VALUE     a setting; may be repeated; times may have units
          --if-not-exists         succeeds without changes if the topic exists

          $ apus topic create orders --partitions 6 --config retention.ms=7d

        """

    static let options = [
        Option("--partitions", "N"), Option("--replication-factor", "N", or: ["--replicas"]),
        Option("--config", "NAME=VALUE", repeats: true), Option("--if-not-exists"), .topicOperand,
    ]

    private let topic: NewTopic
    private let mayExist: Bool

    init(_ options: Options) throws(UsageError) {
        topic = NewTopic(
            name: try options.operand("TOPIC"),
            partitions: try options.number("--partitions", in: 1...Int32.max),
            replicationFactor: try options.number("--replication-factor", in: 1...Int16.max),
            settings: try options.pairs("--config").map(Options.setting))
        mayExist = options.has("--if-not-exists")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        do {
            let made = try await session.admin.create(topic)
            write(made, session)
        } catch let error as ClientError where mayExist && error.isExistingTopic {
            writeExisting(session)
        }
        return .success
    }

    private func write(_ made: CreatedTopic, _ session: ClusterSession) {
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("topic", made.name)
            object.add("created", true)
            object.add("id", made.id == .zero ? nil : made.id.description)
            object.add("partitions", made.partitions.map { Int64($0) })
            object.add("replicationFactor", made.replicationFactor.map { Int64($0) })
            return object.end()
        }
        var text = "topic \(made.name) created"
        if let count = made.partitions { text += ", \(count.counted("partition"))" }
        if let factor = made.replicationFactor { text += ", \(factor.counted("replica"))" }
        session.output.write(text + "\n")
    }

    private func writeExisting(_ session: ClusterSession) {
        guard session.usesJSON else {
            return session.output.write("topic \(topic.name) already exists\n")
        }
        var object = JSONObject(session.output)
        object.add("topic", topic.name)
        object.add("created", false)
        object.end()
    }
}

/// `apus topic alter`: partitions first, then settings. Not one step for the cluster: what was done
/// before a failure stays. The number of replicas is changed by itself, as `apus partition reassign` does it.
struct TopicAlter: ClusterCommand {
    static let help = """
        usage: apus topic alter TOPIC OPTION...

          --partitions N          the new total; keys may map to other partitions
          --config NAME=VALUE, --delete-config NAME
                                  may be repeated
          --replicas N            shows which brokers would get replicas, and does it
                                  with --execute

          $ apus topic alter orders --partitions 12

        """

    static let options = [
        Option("--partitions", "N"), Option("--config", "NAME=VALUE", repeats: true),
        Option("--delete-config", "NAME", repeats: true), Option("--replicas", "N"),
        Option("--execute"), .topicOperand,
    ]

    private let topic: String
    private let partitions: Int32?
    private let replicas: Int16?
    private let executes: Bool
    private let changes: [SettingChange]

    init(_ options: Options) throws(UsageError) {
        topic = try options.operand("TOPIC")
        partitions = try options.number("--partitions", in: 1...Int32.max)
        changes =
            try options.pairs("--config").map(Options.setting).map {
                .set(name: $0.name, value: $0.value)
            }
            + options.texts("--delete-config").map { .reset(name: $0) }
        replicas = try options.number("--replicas", in: 1...Int16.max)
        executes = options.has("--execute")
        let changesOthers = partitions != nil || !changes.isEmpty
        if replicas == nil, !changesOthers {
            throw UsageError(
                reason: "nothing to change: --partitions, --config, --delete-config or --replicas?")
        }
        if replicas != nil ? changesOthers : executes {
            throw UsageError(
                reason:
                    "--replicas cannot be combined with other changes, because its plan is shown first"
            )
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if let replicas {
            var wish = ReassignmentPlan.Wish()
            wish.count = Int(replicas)
            let known = try await session.cluster.describe(topics: nil, by: session.deadline)
            let partitions = try known.topic(topic).partitionIDs
            let plan = try ReassignmentPlan(
                wish, for: partitions,
                in: try await session.layout(ReplicaSizes(session)))
            return try await plan.run(session, executes: executes)
        }
        if let partitions {
            try await session.admin.setPartitions(of: topic, to: partitions)
        }
        if !changes.isEmpty { try await session.admin.alter(.topic(topic), changes) }
        write(session)
        return .success
    }

    private func write(_ session: ClusterSession) {
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("topic", topic)
            object.add("partitions", partitions.map { Int64($0) })
            object.add("settings", each: changes) { session.output.writeJSON($0.name) }
            return object.end()
        }
        if let partitions {
            session.output.write("topic \(topic) has \(partitions.counted("partition"))\n")
        }
        for change in changes {
            switch change {
            case .set(let name, let value):
                session.output.write(line: "topic \(topic) has \(name)=\(value)")
            case .reset(let name):
                session.output.write("topic \(topic) has no \(name) of its own\n")
            }
        }
    }
}

extension SettingChange {
    fileprivate var name: String {
        switch self {
        case .set(let name, _), .reset(let name): name
        }
    }
}
