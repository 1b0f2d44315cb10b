internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol

/// This process' part in the metadata quorum: its copy of the log, its vote if it has one, and the
/// controller that wakes up when it leads. A broker beside other controllers has one, too: it only
/// observes.
///
/// All of it runs on a loop of its own, which no client's request ever holds up.
final class MetadataMember: Sendable {
    let feed: MetadataFeed
    let controller: ControllerDriver
    /// The way to the active controller, wherever that is.
    let channel: ControllerChannel
    let quorum: QuorumDriver
    let peers: QuorumPeers
    let security: NodeSecurity
    /// Those for controllers and brokers of the quorum, with the ports that were taken.
    let listeners: [ListenerAddress]
    private let network: any Network
    private let snapshots: SnapshotSchedule
    /// nil for a broker, and where no other node could reach this controller.
    private let presence: ControllerPresence?

    /// Opens the metadata log and the listeners for other controllers. Nothing happens before `start`.
    ///
    /// - Parameters:
    ///   - network: this process' own; the member gets a companion of it.
    ///   - failed: called, from any thread, when the metadata log is lost to this node.
    init(
        _ configuration: BrokerConfiguration, _ storage: Storage, clusterID: String,
        network: any Network, security: NodeSecurity, failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) {
        let (world, own) = (storage.world, configuration.quorum)
        let home = try storage.metadataDirectory(
            configuration.metadataLogDirectory, isCopy: !configuration.roles.contains(.controller))
        let place = storage.directories.firstIndex { $0 === home }
        let directoryID = place.map { storage.directoryIDs[$0] } ?? .zero
        let companion: any Network
        do throws(NetworkError) { companion = try network.companion("quorum") } catch {
            throw StartError(error)
        }
        (self.network, self.security) = (companion, security)
        var isReady = false
        defer { if !isReady { companion.shutdown(drainMilliseconds: 0) } }

        let bound = try companion.bind(
            to: configuration.controllerListeners, configuration, security)
        listeners = zip(configuration.controllerListeners, bound).map { listener, bound in
            ListenerAddress(name: listener.name, host: listener.host, port: bound.endpoint.port)
        }
        let endpoints = configuration.controllerEndpoints(at: listeners.map(\.port))
        let replica = QuorumReplica(id: configuration.nodeID, directoryID: directoryID)
        let voters = own.voters(orAlone: replica)
        peers = QuorumPeers(
            network: security.controllers(over: companion), clusterID: clusterID,
            listener: own.listenerName,
            bootstrap: own.otherControllers(than: configuration.nodeID),
            addresses: VoterAddresses(
                configured: own.namedControllers(than: configuration.nodeID).map {
                    ($0.controller.id, $0.endpoint)
                }), world: world)
        let features: InitialFeatures
        do throws(MetadataLogError) {
            let log = try MetadataLog.open(
                in: home, clusterID: clusterID, replica: replica, configuration.metadataSegments,
                world: world)
            let found = try log.survey(configured: voters, replica: replica)
            features =
                try found.isNew ? Self.initialFeatures(in: home, configuration, world) : .init()
            let known = found.log.voters
            if configuration.roles.contains(.controller), known.current.count == 0,
                known.kraftVersion == 0, found.log.end > .zero
            {
                throw .votersUnknown(path: log.directory)
            }
            quorum = QuorumDriver(
                settings: configuration.quorumSettings(
                    replica, endpoints, startTime: world.clock.wall()),
                log: log,
                found: found.log,
                election: try log.election(among: known.current), peers: peers,
                loop: companion.loops[0], failed: failed)
            let snapshots = SnapshotSchedule(quorum, configuration.snapshotSettings)
            feed = MetadataFeed(
                log, after: found.snapshot, replayed: { snapshots.note($0) }, failed: failed)
            self.snapshots = snapshots
        } catch {
            throw StartError(error)
        }
        controller = ControllerDriver(
            quorum: quorum, feed: feed, world: world,
            settings: ControllerSettings(configuration, features, storage),
            schema: DeclaredSettings(broker: configuration),
            intervals: configuration.controllerIntervals,
            ownBroker: configuration.roles.contains(.broker) ? configuration.nodeID : nil,
            failed: failed)
        channel = ControllerChannel(local: controller, quorum: quorum, peers: peers, feed: feed)
        quorum.setObserver(controller)
        if configuration.roles.contains(.controller) { controller.watchBrokers(over: companion) }
        presence =
            listeners.isEmpty
            ? nil
            : ControllerPresence(
                of: configuration.nodeID,
                at: endpoints.isEmpty ? listeners.map { .init($0) } : endpoints,
                securityProtocol: configuration.addresses.securityProtocol(of:),
                features: configuration.supportedFeatures,
                feed: feed, channel: channel, loop: companion.loops[0], random: world.random)
        presence?.start { [quorum] image in
            quorum.loop.execute {
                let leader = quorum.machine.knownLeader.flatMap { image.controllers[$0.id] }
                // Kafka's active controller keeps a feature in use, which this one could not take over.
                guard let feature = SupportedFeatures.unsupported(in: image),
                    leader?.features.allows(feature) == true
                else { return }
                failed("this controller cannot join: \(SupportedFeatures.refusal(of: feature))")
            }
        }
        serve(bound, configuration, world.log)
        isReady = true
    }

    private func serve(
        _ listeners: [any ApusNetworking.Listener], _ configuration: BrokerConfiguration,
        _ log: any LogSink
    ) {
        guard let presence else { return }
        // A controller that is still catching up may lack a denial.
        let access = security.accessGuard { [feed, controller] in
            let image = feed.image
            return controller.isActive || presence.isShown(in: image) ? image : nil
        }
        let router = ControllerRoutes.router(
            quorum: quorum, feed: feed, controller: controller, clusterID: quorum.log.clusterID,
            configuration: configuration, access: access,
            audit: security.requestAudit(of: nil) { [feed] in feed.image }, log: log)
        for listener in listeners {
            listener.accept { [security] in security.handler(of: $0, router) }
        }
    }

    private static func initialFeatures(
        in directory: LogDirectory, _ configuration: BrokerConfiguration, _ world: World
    ) throws(MetadataLogError) -> InitialFeatures {
        do throws(SnapshotError) {
            var features = try InitialFeatures(in: directory.path, world.files) ?? InitialFeatures()
            features.credentials += configuration.initialCredentials(world.random)
            return features
        } catch {
            throw .bootstrap(error)
        }
    }

    func start() {
        quorum.log.reserve.refillIfSpaceIsScarce()
        quorum.start()
        security.watch(feed, on: quorum.loop)
    }

    /// Hands leadership on, if this node has it, and ends when nothing is under way. Blocks.
    func stop() {
        _ = network.wait { snapshots.end($0) }
        _ = network.wait { quorum.stop($0) }
        // What others ask from here on has no answer.
        network.shutdown(drainMilliseconds: 100)
        _ = network.wait { feed.end($0) }
    }
}

extension ControllerSettings {
    fileprivate init(
        _ configuration: BrokerConfiguration, _ features: InitialFeatures, _ storage: Storage
    ) {
        self.init(
            defaultPartitionCount: configuration.defaultPartitions,
            defaultReplicationFactor: configuration.defaultReplicationFactor,
            minimumInSync: configuration.isSet(MetadataImage.minimumSetting)
                ? configuration.topicDefaults.minInSyncReplicas : nil,
            topicDeletionEnabled: configuration.deleteTopicsEnabled,
            internalTopics: configuration.coordinatorTopics + [configuration.auditTopic],
            initialMetadataVersion: features.metadataVersion, initialFeatures: features.others,
            initialCredentials: features.credentials,
            supportedFeatures: SupportedFeatures.all(withArchives: true))
        isAlone = !configuration.canHavePeers
        protectsAuditTopic = configuration.writesAuditTopic
        volumeIgnoresCase = storage.directories.contains { (try? $0.ignoresCase) == true }
    }
}

extension QuorumVoter.Endpoint {
    fileprivate init(_ listener: ListenerAddress) {
        self.init(name: listener.name, host: listener.host, port: listener.port)
    }
}

extension Network {
    /// Takes the addresses of listeners, in their order, with the node's settings.
    ///
    /// - Parameter longestRequest: what memory has room for.
    func bind(
        to listeners: [ListenerAddress], _ configuration: BrokerConfiguration,
        _ security: NodeSecurity,
        longestRequest: Int = .max
    ) throws(StartError) -> [any ApusNetworking.Listener] {
        var options = ListenerOptions()
        options.backlog = configuration.listenBacklog
        options.connection.maximumFrameBytes = min(configuration.maxRequestBytes, longestRequest)
        options.connection.idleMilliseconds = configuration.maxIdleMilliseconds ?? 0
        options.connection.sendBufferBytes = configuration.socketSendBufferBytes
        options.connection.receiveBufferBytes = configuration.socketReceiveBufferBytes
        var bound: [any ApusNetworking.Listener] = []
        for listener in listeners {
            // Clients must not shut out the other brokers, where these have a listener of their own.
            options.isUnlimited =
                listeners.count > 1 && listener.name == configuration.interBrokerListenerName
            options.isForNodes =
                options.isUnlimited
                || configuration.controllerListeners.contains { $0.name == listener.name }
            options.keepsPlacesForNodes =
                configuration.canHavePeers
                && (options.isForNodes || listener.name == configuration.interBrokerListenerName)
            options.leavesIPv6 =
                listener.port != 0
                && (configuration.listeners + configuration.controllerListeners).contains {
                    $0.port == listener.port && $0.host.contains(":")
                }
            options.connection.tls = security.certificates.context(
                of: listener.name, isServer: true)
            do throws(NetworkError) {
                bound.append(
                    try bind(
                        to: Endpoint(host: listener.host, port: listener.port), name: listener.name,
                        options: options))
            } catch {
                throw StartError(error)
            }
        }
        return bound
    }
}

extension MetadataMember: ClusterControl {
    var loop: any EventLoop { quorum.loop }
    var newestImage: MetadataImage { feed.newest }

    func life(of broker: BrokerID) -> BrokerIncarnation? { feed.life(of: broker) }

    func send(
        _ request: AlterPartitionRequest,
        _ completion: @escaping @Sendable (Result<AlterPartitionResponse, Refusal>) -> Void
    ) { channel.ask(request, completion) }

    func send(
        _ request: AssignReplicasToDirsRequest,
        _ completion: @escaping @Sendable (Result<AssignReplicasToDirsResponse, Refusal>) -> Void
    ) { channel.ask(request, completion) }

    func send(
        _ request: AlterArchivesRequest,
        _ completion: @escaping @Sendable (Result<AlterArchivesResponse, Refusal>) -> Void
    ) { channel.ask(request, completion) }
}
