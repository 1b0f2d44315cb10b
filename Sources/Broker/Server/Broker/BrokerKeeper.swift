internal import ApusClusterArchive
internal import ApusConnections
internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol

/// Connects a broker's `ArchiveKeeper` to its other parts.
struct BrokerKeeper: ArchiveAdministration {
    private struct Cluster: KeptCluster {
        let view: CurrentView
        let archives: ArchiveService
        let controller: ControllerChannel
        let clock: any Clock
        let tasks: KeeperTasks

        var node: BrokerID { view.now.settings.nodeID }
        var image: MetadataImage { view.now.image }
        var settings: BrokerConfiguration { view.now.settings }
        var now: ClusterTime { view.clocks.time(by: clock) }

        var backlog: Backlog {
            let backlog = archives.backlog()
            return Backlog(problem: backlog.problem, partitions: backlog.partitions)
        }

        func alter(
            _ request: AlterArchiveFolderRequest, _ done: @escaping @Sendable (Refusal?) -> Void
        ) {
            controller.ask(request) { result in
                switch result {
                case .failure(let refusal): done(Refusal(.invalidRequest, refusal.message))
                case .success(let response):
                    let code = ErrorCode(rawValue: response.errorCode) ?? .unknownServerError
                    done(code == .noError ? nil : Refusal(code, response.errorMessage ?? "\(code)"))
                }
            }
        }

        func send(
            _ request: KeeperTaskRequest, _ done: @escaping @Sendable (KeeperTaskResponse) -> Void
        ) {
            tasks.send(request, done)
        }
    }

    private let archives: ArchiveService
    private let keeper: ArchiveKeeper
    private let tasks: KeeperTasks

    /// Starts it. nil without `remote.storage.url`.
    init?(
        _ partitions: PartitionSet, _ coordinators: Coordinators, _ controller: ControllerChannel,
        _ network: PeerNetwork, _ world: World
    ) {
        let view = partitions.view
        guard let archives = partitions.archives, let settings = view.now.settings.archive else {
            return nil
        }
        self.archives = archives
        tasks = KeeperTasks(view: view, coordinators: coordinators, network: network)
        let cluster = Cluster(
            view: view, archives: archives, controller: controller, clock: world.clock, tasks: tasks
        )
        keeper = ArchiveKeeper(
            { view.now.settings.archive ?? settings }, cluster: cluster, store: archives.store,
            reader: archives.reader,
            loop: network.loops[0], world: world)
        keeper.start()
        archives.use { [keeper] in
            let condition = keeper.condition
            return ArchiveService.Catalogs(
                isHalted: condition.isHalted || condition.isRestoring,
                isFailing: condition.problem != nil,
                lagMilliseconds: condition.catalogLagMilliseconds)
        }
    }

    func stop() {
        keeper.stop()
        tasks.stop()
    }

    func manage(
        _ request: ManageArchiveRequest,
        _ answer: @escaping @Sendable (ManageArchiveResponse) -> Void
    ) {
        guard request.command == ArchiveCommand.describe.rawValue else {
            return keeper.manage(request, answer)
        }
        keeper.manage(request) { [archives] described in
            var response = described
            response.warnings += archives.troubles.map(\.name)
                .filter { !described.warnings.contains($0) }
            answer(response)
        }
    }

    func verify(
        _ request: VerifyArchiveRequest,
        _ answer: @escaping @Sendable (VerifyArchiveResponse) -> Void
    ) {
        archives.verify(request, answer)
    }

    var troubles: [BrokerTrouble] { keeper.troubles + archives.troubles }
}
