internal import ApusCoordination
internal import ApusGroupsAndTransactions
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings

/// Where a scrape of a broker finds what it shows, once the broker serves.
///
/// No loop does more for it than list its groups and report its clients, and the quorum's than copy a few numbers: partitions
/// are looked at, and all of it sorted and put in order, on a background thread.
struct ScrapeSource: MetricsSource {
    let node: BrokerID
    let meters: BrokerMeters
    let storage: Storage
    let controller: ControllerDriver
    let quorum: QuorumDriver
    let view: CurrentView
    let coordinators: Coordinators
    let shares: ShareLeader
    let archives: ArchiveService?
    let standby: any StandbyAdministration
    let readiness: Readiness
    let certificates: Certificates
    let processStart: Int64?

    private var world: World { storage.world }
    var isHealthy: Bool { !storage.isAllOffline(view.now.settings) }

    func readinessObstacle(_ body: @escaping @Sendable (String?) -> Void) {
        if let obstacle = readiness.obstacle {
            body(obstacle)
        } else {
            quorum.readinessObstacle(body)
        }
    }

    func gather(_ body: @escaping @Sendable (Exposition?) -> Void) {
        meters.clients.report { survey(body) }
    }

    private func survey(_ body: @escaping @Sendable (Exposition?) -> Void) {
        coordinators.groups.overviews { groups in
            coordinators.transactions.overviews { transactions in
                coordinators.shares.overviews { shares in
                    quorum.survey { quorum in
                        let accepted = world.background.submit(to: .maintenance) {
                            body(Exposition(families(groups, transactions, shares, quorum)))
                        }
                        if !accepted { body(nil) }
                    }
                }
            }
        }
    }

    /// In the order in which they are shown.
    private func families(
        _ overviews: [GroupOverview], _ transactions: [TransactionOverview],
        _ shares: [ShareShard.Overview], _ quorum: QuorumSurvey
    ) -> [MetricFamily] {
        let view = view.now
        let partitions = PartitionSurvey(view, node: node)
        let groups = GroupSurvey(overviews, partitions)
        let all = [
            stateFamilies(partitions), brokerFamilies(view.image), quorumFamilies(quorum),
            requestFamilies(), connectionFamilies(), trafficFamilies(partitions),
            logFamilies(partitions), topicFamilies(partitions, view.image), groupFamilies(groups),
            transactionFamilies(transactions), shareCoordinatorFamilies(shares),
            shareGroupFamilies(shares, partitions, view.image),
            producerFamilies(partitions, view.settings.transactions),
            shareLeaderFamilies(), archiveFamilies(view.image), standbyFamilies(),
            principalFamilies(), [certificates.expiryFamily],
            processFamilies(ProcessUsage(world.files)),
        ]
        return all.flatMap { $0 }
    }
}
