internal import ApusAudit
internal import ApusConnections
internal import ApusCoordination
internal import ApusLogEngine
package import ApusMetadata
internal import ApusMetrics
package import ApusNetworking
package import ApusObjectStorage
package import ApusPrimitives
internal import ApusReplication
package import ApusRequests
package import ApusSettings
internal import LogCore

/// A broker: it serves clients. Where the node has that role, the process is a controller, too.
///
/// Starting: log directories claimed and opened (recovered where need be), this process' part in the
/// metadata quorum begun, addresses taken, the broker registered with the controller, its partitions
/// opened, then requests are answered. Connections are refused until the broker is registered, and wait
/// from then on. Stopping is the way back.
/// States are those of its parts; this type only puts them together and takes them apart.
package final class Broker: Sendable {
    package let clusterID: String
    package let nodeID: BrokerID
    /// Where it listens, with the ports that were taken.
    package let listeners: [ListenerAddress]
    /// Where metrics are shown, with the port that was taken; nil where they are not.
    package var metricsListener: ListenerAddress? { metrics?.listener }

    let network: any Network
    let storage: Storage
    private let epoch: BrokerEpoch
    let member: MetadataMember
    /// nil where there can be no other controller.
    private let heartbeats: Heartbeats?
    private let watches: ClusterWatches?
    private let partitions: PartitionSet
    private let damage: DamageWatch
    let coordinators: Coordinators
    let shares: ShareLeader
    private let longPolls: LongPolls
    private let housekeeping: Housekeeping
    private let compaction: Compaction
    private let metrics: MetricsService?
    private let bucket: OpenBucket?
    private let keeper: BrokerKeeper?
    private let standby: BrokerStandby
    /// nil with `audit.topic.enable=false`.
    private let auditWriter: AuditTopicWriter?
    /// Set at the end of the start, for `stop`.
    private let zooKeeper = Guarded<ZooKeeperNode?>(nil)
    /// One for all loops, or one for each.
    let routers: [RequestRouter]

    var view: CurrentView { partitions.view }
    /// nil without `remote.storage.url`.
    var archives: ArchiveService? { partitions.archives }

    /// What the broker knows of its cluster.
    package var image: MetadataImage { member.feed.image }
    /// Of the last record in `image`.
    package var metadataOffset: Offset { member.feed.offset }

    /// Returns when the broker answers requests. Where it throws, log directories are as clean as
    /// they were; the caller shuts the network down.
    ///
    /// - Parameters:
    ///   - connectionLimits: those of `network`, which follow the settings.
    ///   - memory: nil for no bounds beyond those of single connections and groups.
    ///   - objects: takes the place of the store that `remote.storage.url` names.
    ///   - failed: called, from any thread, when the broker cannot go on: its metadata log or all of
    ///   its log directories are lost, or another process has taken its id. The caller then stops it.
    package static func start(
        _ configuration: BrokerConfiguration, world: World, network: any Network,
        connectionLimits: ConnectionLimits = ConnectionLimits(), memory: MemoryShares? = nil,
        interruption: StartInterruption = StartInterruption(), objects: (any ObjectStore)? = nil,
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) -> Broker {
        let security = try NodeSecurity.load(configuration, world, network, memory: memory)
        let bucket = try OpenBucket(configuration, given: objects, memory: memory, world, network)
        var isStarted = false
        defer { if !isStarted { bucket?.close() } }
        let metrics = try MetricsService.open(
            configuration, world: world, network: network, security: security)
        let zooKeeper = try ZooKeeperNode.open(
            configuration, world, network, security, interruption)
        let configuration = zooKeeper?.configuration ?? configuration
        defer { if !isStarted { zooKeeper?.stop() } }
        let (storage, clusterID) = try Storage.open(
            configuration, world, network, security, interruption, memory: memory,
            zooKeeper: zooKeeper)
        do throws(StartError) {
            try zooKeeper?.enter(clusterID, storage)
            let member = try MetadataMember(
                configuration, storage, clusterID: clusterID, network: network, security: security,
                failed: failed)
            zooKeeper?.watch(member)
            do throws(StartError) {
                let broker = try Broker(
                    configuration, clusterID, storage, member, metrics, network, connectionLimits,
                    memory, bucket, interruption, failed)
                configuration.warnOfMissingInitialUser(in: broker.image, world)
                zooKeeper?.serve(at: broker.listeners.map(\.port))
                broker.zooKeeper.withLock { $0 = zooKeeper }
                isStarted = true
                return broker
            } catch {
                member.stop()
                throw error
            }
        } catch {
            // What was closed cleanly stays so, though nothing could be made of it.
            let isClean = storage.close(brokerEpoch: storage.lastBrokerEpoch, keepsLosses: true)
            if case .cutShort = error, !isClean { throw .log("the next start checks the logs") }
            throw error
        }
    }

    private init(
        _ configuration: BrokerConfiguration, _ clusterID: String, _ storage: Storage,
        _ member: MetadataMember, _ metrics: MetricsService?, _ network: any Network,
        _ connectionLimits: ConnectionLimits, _ memory: MemoryShares?, _ bucket: OpenBucket?,
        _ interruption: StartInterruption,
        _ failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) {
        let (world, peers) = (storage.world, member.security.brokers(over: network))
        let bound = try network.bind(
            to: configuration.listeners, configuration, member.security,
            longestRequest: memory?.longestRequest ?? .max)
        Self.listen(on: bound, onceRegistered: configuration.nodeID, storage.incarnation, member)
        member.start()
        let registration = Registration(
            configuration: configuration,
            advertised: configuration.advertisedListeners(at: bound.map(\.endpoint.port)),
            storage: storage, member: member)
        let epoch = try Self.register(registration, network, interruption)
        let partitions = PartitionSet(
            configuration, epoch: epoch, storage: storage, cluster: member, network: peers,
            traffic: metrics?.meters.traffic, bucket: bucket?.access,
            willServe: { [storage] in storage.noteAdoptions($0) })
        damage = DamageWatch(
            configuration, storage: storage, view: partitions.view, network: peers,
            meter: metrics?.meters.damage)
        let coordinators = Coordinators(
            configuration, view: partitions.view, network: peers, world: world,
            controller: member.channel, memory: memory, damage: damage)
        let checks = ReadChecks(damage: damage, world: world)
        let shares = ShareLeader(
            view: partitions.view, coordinators: coordinators, checks: checks, damage: damage,
            world: world)
        let compaction = Compaction(
            storage: storage, view: partitions.view, loop: network.loops[0],
            configuration: configuration.cleaner)
        let throttles = Throttles(connectionLimits, configuration, clock: world.clock)
        let publication = Publication(partitions: partitions, observer: coordinators) {
            compaction.use($0.cleaner)
            throttles.use($0)
        }
        let clock = ClusterClock(configuration, view: partitions.view, network: peers, world: world)
        member.feed.watch(
            PublishedWork(isDone: { publication.isSettled }, whenDone: publication.whenSettled))
        let succession = Succession(node: configuration.nodeID, epoch: epoch, failed: failed)
        let cursors = CursorAdoption(
            configuration: configuration, storage: storage, view: partitions.view,
            controller: member.channel, coordinators: coordinators)
        let standby = BrokerStandby(partitions.view, coordinators, storage, member.channel, peers)
        try Self.publish(
            member.feed, to: partitions, coordinators, standby, cursors, network, interruption
        ) { image, changes in
            if succession.hasHappened(in: image) { return }
            publication.publish(image, changes)
            throttles.use(image.clientQuotas)
            shares.metadataChanged()
            clock.metadataChanged()
            standby.metadataChanged()
        }
        storage.logUnclaimed(
            partitions.view.now.image, node: configuration.nodeID, except: StoredTopic.cursors)

        longPolls = LongPolls(partitions.view)
        let moves = ReplicaMoves(
            storage: storage, view: partitions.view, publication: publication,
            listDirectory: member.quorum.log.directory)
        keeper = BrokerKeeper(partitions, coordinators, member.channel, peers, world)
        auditWriter = Self.auditWriter(member.security, coordinators, partitions.view, peers, world)
        let contentLimit = min(configuration.maxRequestBytes, memory?.opened ?? .max)
        Self.widenLanes(of: world, loops: network.loops.count, contentLimit: contentLimit, memory)
        routers = BrokerRoutes.routers(
            configuration, view: partitions.view, controller: member.channel,
            quorum: member.quorum, peers: member.peers, coordinators: coordinators,
            storage: storage, brokerEpoch: epoch, longPolls: longPolls,
            damage: damage, checks: checks, moves: moves, meters: metrics?.meters,
            loops: network.loops, shares: shares, certificates: member.security.certificates,
            contentLimit: contentLimit,
            rules: Self.answerRules(
                memory, member.security, partitions.view, coordinators, throttles, world),
            archive: keeper, standby: standby, standbyTasks: standby.tasks)
        metrics?.serve(
            node: configuration.nodeID, view: partitions.view, storage: storage,
            quorum: member.quorum, controller: member.controller,
            coordinators: coordinators, shares: shares, archives: partitions.archives,
            standby: standby)
        let makeHandler = Self.handlers(
            routers, configuration, member.security, partitions.view,
            network.loops, world)
        for listener in bound { listener.accept(makeHandler) }
        BrokerConsole.open(partitions.view, routers[0], member.security, network, world)

        housekeeping = Housekeeping(
            storage: storage, view: partitions.view, loop: network.loops[0],
            intervalMilliseconds: Self.housekeepingMilliseconds(configuration),
            publication: publication, clock: clock,
            allOffline: { failed("no log directory can be used any more") })
        partitions.use(damage)  // Housekeeping may find a defect at once.
        housekeeping.start(
            highWatermarkInterval: configuration.canHavePeers
                ? configuration.highWatermarkCheckpointMilliseconds : nil)
        compaction.start(beside: moves)
        damage.start()
        heartbeats = Self.heartbeats(configuration, epoch, member, storage, partitions.view)
        heartbeats?.start()
        watches = heartbeats.map {
            ClusterWatches(storage, member, $0, partitions, network, epoch: epoch)
        }
        (self.clusterID, nodeID) = (clusterID, configuration.nodeID)
        listeners = zip(configuration.listeners, bound).map { listener, bound in
            ListenerAddress(name: listener.name, host: listener.host, port: bound.endpoint.port)
        }
        (self.network, self.storage, self.epoch, self.member) = (network, storage, epoch, member)
        (self.partitions, self.coordinators) = (partitions, coordinators)
        (self.shares, self.compaction) = (shares, compaction)
        (self.metrics, self.bucket, self.standby) = (metrics, bucket, standby)
    }

    /// Answers what is under way, closes connections, flushes the logs and marks them clean.
    ///
    /// Returns false when the next start will have to recover.
    package func stop() -> Bool {
        if let heartbeats, let watches { handOver(heartbeats, watches) }
        zooKeeper.withLock { $0.take() }?.stop()
        member.security.auditTrail?.endPeriod()
        if let auditWriter { _ = network.wait { auditWriter.stop($0) } }
        metrics?.stop()
        keeper?.stop()
        _ = network.wait { standby.stop($0) }
        housekeeping.stop()
        compaction.stop()
        damage.stop()
        watches?.stopWatchingFollowers()
        _ = network.wait { partitions.stop($0) }
        // Members that wait for a rebalance would hold up their connections.
        _ = network.wait { coordinators.stop($0) }
        shares.stop()
        longPolls.end()
        bucket?.close()
        network.shutdown(drainMilliseconds: 2000)
        member.stop()
        storage.acceptSoleLosses(view.now.image)
        return member.quorum.log.reserve.lend { storage.close(brokerEpoch: epoch) }
    }

    /// Has the leaderships moved, and lets clients learn of it (`Lingering`).
    private func handOver(_ heartbeats: Heartbeats, _ watches: ClusterWatches) {
        var lingering = Lingering(view.now, member, now: storage.world.clock.wall())
        if lingering.leadsCoordinator {
            watches.withdraw()
            _ = network.wait { [lingering] in lingering.waitForHandover($0) }
            if !lingering.leadsCoordinator {
                _ = network.wait { [lingering] in lingering.wait($0) }
                lingering = Lingering(view.now, member, now: storage.world.clock.wall())
            }
        }
        watches.stopWatchingItself()
        _ = network.wait { heartbeats.end($0) }
        _ = network.wait { [lingering] in lingering.wait($0) }
    }
}

// MARK: The steps of the start

extension Broker {
    /// Opens the listeners when the metadata shows this process. That is before it is unfenced, so
    /// whoever learns its address is not refused.
    private static func listen(
        on listeners: [any ApusNetworking.Listener], onceRegistered node: BrokerID,
        _ incarnation: UUID128, _ member: MetadataMember
    ) {
        let listen = Once { for listener in listeners { listener.listen() } }
        member.feed.follow { _, image in
            if image.broker(node)?.incarnationID == incarnation { listen.run() }
        }
    }

    /// nil where there can be no other controller.
    private static func heartbeats(
        _ configuration: BrokerConfiguration, _ epoch: BrokerEpoch, _ member: MetadataMember,
        _ storage: Storage, _ view: CurrentView
    ) -> Heartbeats? {
        guard configuration.canHavePeers else { return nil }
        return Heartbeats(
            node: configuration.nodeID, epoch: epoch,
            interval: configuration.quorum.heartbeatMilliseconds, member: member,
            offline: { storage.offlineDirectoryIDs },
            cordoned: cordonedDirectories(of: storage, view), log: storage.world.log)
    }

    /// Tells the ids of the log directories that are cordoned and online.
    private static func cordonedDirectories(
        of storage: Storage, _ view: CurrentView
    ) -> @Sendable () -> [UUID128] {
        {
            storage.cordonedPlaces(view.now.settings).map { storage.directoryIDs[$0] }
                .filter { !storage.offlineDirectoryIDs.contains($0) }
        }
    }

    private static func register(
        _ registration: Registration, _ network: any Network, _ interruption: StartInterruption
    ) throws(StartError) -> BrokerEpoch {
        let outcome = Guarded(Result<BrokerEpoch, StartError>.failure(.cutShort))
        try interruption.wait(on: network) { done in
            registration.run { result in
                outcome.withLock { $0 = result }
                done()
            }
        }
        return try outcome.withLock { $0 }.get()
    }

    /// Blocks until the first image is published and the cursors are adopted. If the start is interrupted,
    /// it stops what acts on images.
    private static func publish(
        _ feed: MetadataFeed, to partitions: PartitionSet, _ coordinators: Coordinators,
        _ standby: BrokerStandby, _ cursors: CursorAdoption, _ network: any Network,
        _ interruption: StartInterruption, _ publish: @escaping MetadataFeed.Publish
    ) throws(StartError) {
        partitions.whenTransactionsAreOpen(coordinators.hangingTransactions.check)
        do throws(StartError) {
            try interruption.wait(on: network) { feed.publish(publish, then: $0) }
            try cursors.run(on: network, interruption)
        } catch {
            _ = network.wait { standby.stop($0) }
            _ = network.wait { partitions.stop($0) }
            coordinators.stop()
            throw error
        }
    }

    private static func answerRules(
        _ memory: MemoryShares?, _ security: NodeSecurity, _ view: CurrentView,
        _ coordinators: Coordinators, _ throttles: Throttles, _ world: World
    ) -> AnswerRules {
        AnswerRules(
            maximumMemory: memory?.answer ?? .max,
            maximumElements: memory?.elements ?? AnswerRules.elementLimit,
            background: world.background, access: security.accessGuard { view.now.image },
            throttles: throttles,
            abandoned: memory.map { AbandonedRequests(limit: $0.abandoned, loan: $0.loan) },
            view: view, audit: security.requestAudit(of: (view, coordinators)) { view.now.image },
            peerLog: RateLimitedLog(world.log))
    }

    private static func auditWriter(
        _ security: NodeSecurity, _ coordinators: Coordinators, _ view: CurrentView,
        _ peers: PeerNetwork, _ world: World
    ) -> AuditTopicWriter? {
        guard let trail = security.auditTrail, view.now.settings.writesAuditTopic else {
            return nil
        }
        return AuditTopicWriter(trail, coordinators, view: view, network: peers, world: world)
    }

    /// Recompression and syncs get a thread for each event loop. Those that recompress take no more memory together than
    /// two would with the longest content that `memory.max` allows.
    private static func widenLanes(
        of world: World, loops: Int, contentLimit: Int, _ memory: MemoryShares?
    ) {
        let affordable = memory.map { $0.opened / max(contentLimit / 2, 1) } ?? loops
        world.background.widen(.producing, to: min(loops, affordable))
        world.background.widen(.syncing, to: loops - 1)
    }

    private static func handlers(
        _ routers: [RequestRouter], _ configuration: BrokerConfiguration,
        _ security: NodeSecurity, _ view: CurrentView, _ loops: [any EventLoop], _ world: World
    ) -> HandlerFactory {
        let reachability = AdvertisedAddressCheck(configuration.advertisedListeners, world)
        return { connection in
            reachability.check(connection)
            let router = routers[loops.firstIndex { $0 === connection.loop } ?? 0]
            router.opened(connection)
            return security.handler(of: connection, router, users: view)
        }
    }

    /// The least of the intervals at which something may be due.
    private static func housekeepingMilliseconds(_ configuration: BrokerConfiguration) -> Int64 {
        max(
            min(
                configuration.retentionCheckMilliseconds, configuration.flushCheckMilliseconds,
                configuration.recoveryPointCheckpointMilliseconds,
                configuration.logStartCheckpointMilliseconds), 1000)
    }
}
