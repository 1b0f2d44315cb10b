package import ApusClient
internal import ApusHealth
package import ApusPrimitives

/// What a cluster says about itself at one moment, as far as this user may see it.
package struct ClusterHealth {
    package let metadata: ClusterMetadata
    package let brokers: [BrokerDescription]
    /// What the balancer does or waits for. That is not a matter of health.
    package let balancer: [String]
    /// Whether every active broker has described its log directories, and with them what is wrong with it.
    package let isChecked: Bool
    private let directories: [LogDirectoryUse]
    private let findings: [Finding]
    private var stranded: [StrandedGroup] = []

    /// A sentence each, with the next step.
    package var problems: [String] { findings.filter { $0.severity == .problem }.map(\.sentence) }
    package var warnings: [String] {
        findings.filter { $0.severity == .warning }.map(\.sentence) + stranded.map(\.sentence)
    }

    package init(_ session: any AdminSession) async throws {
        metadata = try await session.cluster.describe(topics: nil, by: session.deadline)
        brokers = try await session.admin.brokers()
        var facts = ClusterFacts()
        facts.hasController = try await session.admin.hasController()
        if facts.hasController, let quorum = try? await session.admin.quorum() {
            facts.addQuorum(quorum.response)
            facts.voters.sort { $0.id < $1.id }
        }
        balancer = facts.hasController ? (try? await session.admin.balancerStatus()) ?? [] : []
        // A broker that does not respond uses up the time, and whoever is asked after it would get the blame.
        let (reports, failures) = try await session.admin.storageReports()
        directories = reports.flatMap(\.directories)
        for report in reports { facts.addDirectories(report.response, of: report.broker) }
        facts.unreachable = failures.filter(\.isUnreachable).map { ("A broker", $0.description) }
        isChecked = failures.isEmpty
        if !isChecked, facts.unreachable.isEmpty {
            let reporting = Set(reports.map(\.broker))
            facts.uncheckedBrokers = brokers.filter { !$0.isFenced }.map(\.id).filter {
                !reporting.contains($0)
            }
        }
        if facts.unreachable.isEmpty { facts.clocks = try await session.admin.clocks() }
        // Without a controller the metadata may name leaders that have been replaced.
        if facts.unreachable.isEmpty, facts.hasController {
            facts.unloaded = try await session.admin.unloadedCoordinators(in: metadata)
            facts.groupTroubles = await session.admin.groupTroubles()
            if facts.unloaded.isEmpty { stranded = await session.strandedGroups(in: metadata) }
        }
        facts.fencedBrokers = brokers.filter(\.isFenced).map(\.id)
        facts.brokerCount = brokers.count - facts.fencedBrokers.count
        for topic in metadata.topics {
            for partition in topic.partitions {
                facts.addPartition(
                    of: topic.name, hasLeader: partition.leader != nil,
                    replicas: partition.replicas.count, inSync: partition.inSync.count)
            }
        }
        findings = facts.findings
    }

    package var partitionCount: Int { metadata.topics.reduce(0) { $0 + $1.partitions.count } }

    /// What a broker's replicas take, and what is free in its fullest log directory.
    package func bytes(of broker: BrokerID) -> (size: Int64?, free: Int64?) {
        let own = directories.filter { $0.broker == broker }
        if own.isEmpty { return (nil, nil) }
        return (own.flatMap(\.sizes.values).total { $0 }, own.compactMap(\.freeBytes).min())
    }
}
