internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests

/// What a scrape of a node shows.
protocol MetricsSource: Sendable {
    /// When the process started, in milliseconds since 1970; fixed, so that it stays the same
    /// however the clock is set.
    var processStart: Int64? { get }
    /// Whether any log directory can be used.
    var isHealthy: Bool { get }
    /// Calls `body` once, from any thread, with the reason why the node is not ready, or nil.
    func readinessObstacle(_ body: @escaping @Sendable (String?) -> Void)
    /// Calls `body` once, from any thread; with nil when too much background work waits.
    func gather(_ body: @escaping @Sendable (Exposition?) -> Void)
}

/// What there is to see of a controller without a broker: its part in the quorum, and the cluster as it
/// knows it.
struct ControllerScrape: MetricsSource {
    let storage: Storage
    let quorum: QuorumDriver
    let controller: ControllerDriver
    let feed: MetadataFeed
    let certificates: Certificates
    let processStart: Int64?

    var isHealthy: Bool { !storage.directories.allSatisfy(\.isOffline) }

    func readinessObstacle(_ body: @escaping @Sendable (String?) -> Void) {
        quorum.readinessObstacle(body)
    }

    func gather(_ body: @escaping @Sendable (Exposition?) -> Void) {
        let world = storage.world
        quorum.survey { quorum in
            let accepted = world.background.submit(to: .maintenance) {
                let image = feed.image
                body(
                    Exposition(
                        clusterFamilies(image) + brokerFamilies(image) + quorumFamilies(quorum)
                            + [certificates.expiryFamily]
                            + processFamilies(ProcessUsage(world.files))))
            }
            if !accepted { body(nil) }
        }
    }

    private func clusterFamilies(_ image: MetadataImage) -> [MetricFamily] {
        func family(_ name: String, _ help: String, _ count: Int) -> MetricFamily {
            MetricFamily("kafka_controller_kafkacontroller_\(name)", .gauge, help, .count(count))
        }
        var (count, leaderless) = (0, 0)
        for topic in image.topics.values {
            count += topic.partitions.count
            leaderless += topic.partitions.count { $0.leader == .none }
        }
        return [
            family(
                "activecontrollercount", "1 if this node is the active controller.",
                controller.isActive ? 1 : 0),
            family("globaltopiccount", "Topics of the cluster.", image.topics.count),
            family("globalpartitioncount", "Partitions of the cluster.", count),
            family("offlinepartitionscount", "Partitions without a leader.", leaderless),
            controller.uncleanElectionFamily,
        ]
    }
}

extension ControllerDriver {
    var uncleanElectionFamily: MetricFamily {
        MetricFamily(
            "kafka_controller_controllerstats_uncleanleaderelections_total", .counter,
            "Unclean leader elections by this controller.",
            .count(uncleanElections))
    }
}
