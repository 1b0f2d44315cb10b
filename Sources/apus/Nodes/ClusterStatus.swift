internal import ApusArguments
internal import ApusClient
internal import ApusHealth
internal import ApusPrimitives

/// `apus cluster`: a cluster at a glance, and whether it is healthy.
struct ClusterStatus: ClusterCommand {
    static let help = """
        usage: apus cluster [OPTION]...

        Shows the brokers, their bytes on disk, and what is wrong. A cluster is healthy
        if its controllers have a leader and follow it, every broker is active and
        responds, every log directory works, all replicas are whole and in sync, and no
        share group is stalled. Otherwise the exit code is 1. A disk that is over 90%
        full is a warning, and so is a certificate near its end, or an archive that is
        behind. Only what this user may see is checked.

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
            health.warnings.forEach(session.note)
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
        for sentence in health.balancer { output.write(line: "balancer: \(sentence)") }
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
        object.add("balancer", each: health.balancer) { output.writeJSON($0) }
        object.add("warnings", each: health.warnings) { output.writeJSON($0) }
        object.end()
    }
}

/// What a cluster says about itself at one moment, as far as this user may see it.
private struct ClusterHealth {
    let metadata: ClusterMetadata
    let brokers: [BrokerDescription]
    /// What the balancer does or waits for. That is not a matter of health.
    let balancer: [String]
    private let directories: [LogDirectoryUse]
    private let findings: [Finding]

    /// A sentence each, with the next step.
    var problems: [String] { findings.filter { $0.severity == .problem }.map(\.sentence) }
    var warnings: [String] { findings.filter { $0.severity == .warning }.map(\.sentence) }

    init(_ session: ClusterSession) async throws {
        metadata = try await session.cluster.describe(topics: nil, by: session.deadline)
        brokers = try await session.admin.brokers()
        var facts = ClusterFacts()
        facts.hasController = try await session.admin.hasController()
        if facts.hasController, let quorum = try? await session.admin.quorum() {
            facts.voters = quorum.voters.map(\.facts)
            facts.observers = quorum.observers.map(\.facts)
        }
        balancer = facts.hasController ? (try? await session.admin.balancerStatus()) ?? [] : []
        // A broker that does not respond uses up the time, and whoever is asked after it would get the blame.
        let (reports, failures) = try await session.admin.storageReports()
        directories = reports.flatMap(\.directories)
        for report in reports { facts.addDirectories(report.response, of: report.broker) }
        facts.unreachable = failures.filter(\.isUnreachable).map { ("A broker", $0.description) }
        let clocks = facts.unreachable.isEmpty ? try await session.admin.clocks() : []
        facts.clocks = clocks.map { ($0.broker, $0.milliseconds) }
        // Without a controller the metadata may name leaders that have been replaced.
        if facts.unreachable.isEmpty, facts.hasController {
            facts.unloaded = try await session.admin.unloadedCoordinators(in: metadata)
            facts.groupTroubles = await session.admin.groupTroubles()
        }
        facts.fencedBrokers = brokers.filter(\.isFenced).map(\.id)
        for topic in metadata.topics {
            for partition in topic.partitions {
                facts.addPartition(
                    of: topic.name, hasLeader: partition.leader != nil,
                    replicas: partition.replicas.count, inSync: partition.inSync.count)
            }
        }
        findings = facts.findings
    }

    var partitionCount: Int { metadata.topics.reduce(0) { $0 + $1.partitions.count } }

    /// What a broker's replicas take, and what is free in its fullest log directory.
    func bytes(of broker: BrokerID) -> (size: Int64?, free: Int64?) {
        let own = directories.filter { $0.broker == broker }
        if own.isEmpty { return (nil, nil) }
        return (own.flatMap(\.sizes.values).total { $0 }, own.compactMap(\.freeBytes).min())
    }
}

extension QuorumDescription.Replica {
    fileprivate var facts: ClusterFacts.QuorumMember {
        ClusterFacts.QuorumMember(
            id, hasFetched: end != nil, sinceFetch: sinceFetch, unrecordedAddress: unrecordedAddress
        )
    }
}
