internal import ApusClient
internal import ApusPrimitives

/// `apus cluster`: a cluster at a glance, and whether it is healthy.
struct ClusterStatus: ClusterCommand {
    static let help = """
        usage: apus cluster [OPTION]...

        Shows the brokers, their bytes on disk, and what is wrong. A cluster is healthy
        if its controllers have a leader and follow it, every broker is active and
        responds, no log directory is offline, and all replicas are in sync. Otherwise
        the exit code is 1. Only what this user may see is checked.

          --wait-healthy          waits until it is healthy, up to --timeout
          --watch                 refreshes every two seconds

          $ apus cluster --wait-healthy --timeout 5m

        """

    static let options = [Option("--wait-healthy"), Option("--watch")]

    private let waits: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        waits = options.has("--wait-healthy")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        if waits { try await session.waitForCluster() }
        var health = try await ClusterHealth(session)
        while waits, !health.problems.isEmpty, await session.pauseForRetry() {
            // If the time runs out in the middle, the problems found last are the answer.
            health = (try? await ClusterHealth(session)) ?? health
        }
        if session.usesJSON {
            writeJSON(health, session.output)
        } else {
            write(health, session.output)
        }
        return health.problems.isEmpty ? .success : .failed
    }

    private func write(_ health: ClusterHealth, _ output: Output) {
        output.write("cluster \(health.metadata.clusterID.text.printable)")
        output.write(
            "  topics \(health.metadata.topics.count)  partitions \(health.partitionCount)\n")
        var table = Table(["BROKER", "ADDRESS", "STATE", "SIZE", "FREE"], rightAligned: [0, 3, 4])
        for broker in health.brokers {
            let (size, free) = health.bytes(of: broker.id)
            table.add([
                "\(broker.id)", broker.address, broker.isFenced ? "fenced" : "active",
                Cell.bytes(size).shown(isHuman: true), Cell.bytes(free).shown(isHuman: true),
            ])
        }
        table.write(to: output)
        if health.problems.isEmpty { output.write(line: "healthy", .green) }
        for problem in health.problems { output.write(line: problem, .red) }
    }

    private func writeJSON(_ health: ClusterHealth, _ output: Output) {
        var object = JSONObject(output)
        object.add("cluster", health.metadata.clusterID)
        object.add("healthy", health.problems.isEmpty)
        object.add("topics", Int64(health.metadata.topics.count))
        object.add("partitions", Int64(health.partitionCount))
        object.add("brokers", each: health.brokers) { broker in
            let (size, free) = health.bytes(of: broker.id)
            var entry = JSONObject(output)
            entry.add("broker", Int64(broker.id.rawValue))
            entry.add("address", broker.address)
            entry.add("fenced", broker.isFenced)
            entry.add("bytes", size)
            entry.add("freeBytes", free)
            entry.end(line: false)
        }
        object.add("problems", each: health.problems) { output.writeJSON($0) }
        object.end()
    }
}

/// What a cluster says about itself at one moment, as far as this user may see it.
private struct ClusterHealth {
    let metadata: ClusterMetadata
    let brokers: [BrokerDescription]
    private let directories: [LogDirectoryUse]
    /// A sentence each, with the next step.
    private(set) var problems: [String] = []

    init(_ session: ClusterSession) async throws {
        metadata = try await session.cluster.describe(topics: nil, by: session.deadline)
        brokers = try await session.admin.brokers()
        let hasController = try await session.admin.hasController()
        let (directories, failures) = try await session.admin.logDirectories()
        self.directories = directories
        if !hasController {
            problems.append("the controllers have no leader; apus quorum status says more")
        }
        problems += (try? await session.admin.quorum())?.problems ?? []
        if !failures.contains(where: \.isUnreachable) {
            problems += try await session.coordinatorProblems(in: metadata)
        }
        problems += failures.filter(\.isUnreachable).map(\.description)
        for broker in brokers where broker.isFenced {
            problems.append(
                "broker \(broker.id) is fenced; start it, or remove it with apus broker unregister")
        }
        for directory in directories where directory.isOffline {
            problems.append(
                "\(directory.path) of broker \(directory.broker) is offline; that broker's log says why"
            )
        }
        problems += directories.flatMap { directory in
            directory.truncatedTails.map {
                "broker \(directory.broker) truncated committed records and keeps them in "
                    + "\(directory.path)/\($0); read them with apus log dump, then remove it"
            }
        }
        problems += try await session.admin.clocks().problems
        notePartitions("without a leader") { $0.leader == nil }
        notePartitions("under-replicated") {
            $0.leader != nil && $0.inSync.count < $0.replicas.count
        }
    }

    private mutating func notePartitions(
        _ state: String, _ isSo: (ClusterMetadata.Partition) -> Bool
    ) {
        guard let first = metadata.topics.first(where: { $0.partitions.contains(where: isSo) })
        else { return }
        let count = metadata.topics.flatMap(\.partitions).count(where: isSo)
        problems.append(
            "\(count.counted("partition")) \(state); start with apus topic describe \(first.name)")
    }

    var partitionCount: Int { metadata.topics.reduce(0) { $0 + $1.partitions.count } }

    /// What a broker's replicas take, and what is free in its fullest log directory.
    func bytes(of broker: BrokerID) -> (size: Int64?, free: Int64?) {
        let own = directories.filter { $0.broker == broker }
        if own.isEmpty { return (nil, nil) }
        return (own.flatMap(\.sizes.values).total { $0 }, own.compactMap(\.freeBytes).min())
    }
}
