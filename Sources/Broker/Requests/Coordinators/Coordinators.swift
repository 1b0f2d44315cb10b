package import ApusConnections
package import ApusCoordination
internal import ApusGroupsAndTransactions
package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusReplication
package import ApusSettings

/// What this broker coordinates: groups, transactions and share partitions, and what those need of partitions.
package struct Coordinators: LeadershipObserver {
    package let groups: GroupCoordinator
    package let transactions: TransactionCoordinator
    package let shares: ShareCoordinator
    let shareStates: ShareStates
    let topicCreation: TopicCreation
    let streamsTopics: StreamsTopicCreation
    let latestOffsets: LatestOffsets
    let markerWriter: MarkerWriter
    let commitHold = CommitHold()
    let verifier: TransactionVerifier
    package let markers: MarkerDelivery
    package let hangingTransactions: HangingTransactions
    private let peers: (markers: PeerDirectory, verifier: PeerDirectory)
    let deadLetterPeers: PeerDirectory

    package init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World,
        controller: any ControllerAccess, memory: MemoryShares?, damage: DamageWatch
    ) {
        let groupMemory = GroupMemory(MemoryAllowance(limit: memory?.groups ?? .max))
        let idMemory = MemoryAllowance(limit: memory?.transactions ?? .max)
        let (loops, settings) = (network.loops, configuration.groups)
        let shardWorld = world.withNarrowedLoading
        func directory(_ use: String) -> PeerDirectory {
            PeerDirectory(
                view: view, listener: configuration.interBrokerListenerName, network: network,
                loop: loops[0], clientID: "apus-\(use)-\(configuration.nodeID)")
        }
        topicCreation = TopicCreation(
            controller: controller, view: view, coordinatorTopics: configuration.coordinatorTopics)
        streamsTopics = StreamsTopicCreation(topicCreation, world: world)
        let shareMemory = MemoryAllowance(limit: memory?.shareStates ?? .max)
        let upkeep = configuration.shareCoordinator
        shares = ShareCoordinator(
            configuration.shareStatesTopic, view: view, loops: loops, world: shardWorld,
            damage: damage,
            make: { ShareShard(settings: upkeep, memory: shareMemory, cluster: $0) },
            handleOrder: { offset, lease in lease.run { $0.prune(before: offset) } })
        let shareStates = ShareStates(
            view: view, shards: shares, peers: directory("share-states"), creation: topicCreation,
            clock: world.clock)
        self.shareStates = shareStates
        deadLetterPeers = directory("dead-letters")
        groups = GroupCoordinator(
            configuration.offsetsTopic, view: view, loops: loops, world: shardWorld, damage: damage,
            make: {
                GroupShard(
                    settings: settings, random: world.random, memory: groupMemory, cluster: $0)
            },
            handleOrder: { shareStates.carryOut($0, for: $1) })
        latestOffsets = LatestOffsets(
            own: configuration.nodeID, view: view, peers: directory("lag"))
        markerWriter = MarkerWriter(view: view, groups: groups, clock: world.clock)
        // Two connections: answers to markers wait for followers, and would hold up later answers.
        peers = (directory("markers"), directory("transactions"))
        let markers = MarkerDelivery(
            own: configuration.nodeID, view: view, writer: markerWriter, peers: peers.markers,
            log: world.log)
        self.markers = markers
        let limits = configuration.transactions
        transactions = TransactionCoordinator(
            configuration.transactionsTopic, view: view, loops: loops, world: shardWorld,
            damage: damage,
            make: { TransactionShard(settings: limits, memory: idMemory, cluster: $0) },
            handleOrder: { markers.deliver($0, for: $1) })
        verifier = TransactionVerifier(
            own: configuration.nodeID, view: view, transactions: transactions,
            peers: peers.verifier, memory: memory)
        hangingTransactions = HangingTransactions(
            view: view, transactions: transactions, writer: markerWriter,
            peers: directory("hanging-transactions"), log: world.log)
    }

    /// It shares the connections of `latestOffsets`, whose requests do not wait either.
    var openTransactions: OpenTransactions {
        OpenTransactions(
            view: latestOffsets.view, transactions: transactions, peers: latestOffsets.peers)
    }

    /// Before each new view of other metadata; see `ShardSet.announce`.
    package func metadataWillChange(to image: MetadataImage) {
        groups.announce(image)
        transactions.announce(image)
        shares.announce(image)
    }

    /// After each new view; see `ShardSet.apply`.
    package func replicasChanged() {
        shares.apply()
        groups.apply()
        transactions.apply()
        verifier.replicasChanged()
        hangingTransactions.replicasChanged()
        peers.markers.giveUpFenced()
        peers.verifier.giveUpFenced()
        latestOffsets.peers.giveUpFenced()
        shareStates.giveUpFenced()
        deadLetterPeers.giveUpFenced()
    }

    /// Refuses everyone who waits: the broker stops. Calls `done` when the loops may be shut down.
    package func stop(_ done: @escaping @Sendable () -> Void = {}) {
        transactions.stop()
        markers.stop()
        verifier.stop()
        hangingTransactions.stop()
        latestOffsets.stop()
        // Only groups take steps in the background.
        groups.stop(done)
        shareStates.stop()
        shares.stop()
        deadLetterPeers.loop.execute { [deadLetterPeers] in deadLetterPeers.close() }
    }
}
