internal import ApusCoordinatorShards
package import ApusMetadata
package import ApusPeers
package import ApusPrimitives
package import ApusReplication
package import ApusSettings

/// What this broker coordinates: groups and transactions, and what those need of partitions.
package struct Coordinators: LeadershipObserver {
    package let groups: GroupCoordinator
    package let transactions: TransactionCoordinator
    let markerWriter: MarkerWriter
    let verifier: TransactionVerifier
    package let markers: MarkerDelivery
    private let peers: (markers: PeerDirectory, verifier: PeerDirectory)

    package init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World,
        memory: MemoryShares?, damage: DamageWatch
    ) {
        let groupMemory = MemoryAllowance(limit: memory?.groups ?? .max)
        let idMemory = MemoryAllowance(limit: memory?.transactions ?? .max)
        let (loops, settings) = (network.loops, configuration.groups)
        groups = GroupCoordinator(
            configuration.offsetsTopic, view: view, loops: loops, world: world, damage: damage,
            make: {
                GroupShard(
                    settings: settings, random: world.random, memory: groupMemory, cluster: $0)
            },
            handleOrder: { _, _ in })
        markerWriter = MarkerWriter(view: view, groups: groups, clock: world.clock)
        func directory(_ use: String) -> PeerDirectory {
            PeerDirectory(
                view: view, listener: configuration.interBrokerListenerName, network: network,
                loop: loops[0], clientID: "apus-\(use)-\(configuration.nodeID)")
        }
        // Two connections: answers to markers wait for followers, and would hold up later answers.
        peers = (directory("markers"), directory("transactions"))
        let markers = MarkerDelivery(
            own: configuration.nodeID, view: view, writer: markerWriter, peers: peers.markers,
            log: world.log)
        self.markers = markers
        let limits = configuration.transactions
        transactions = TransactionCoordinator(
            configuration.transactionsTopic, view: view, loops: loops, world: world, damage: damage,
            make: { TransactionShard(settings: limits, memory: idMemory, cluster: $0) },
            handleOrder: { markers.deliver($0, for: $1) })
        verifier = TransactionVerifier(
            own: configuration.nodeID, view: view, transactions: transactions,
            peers: peers.verifier, memory: memory?.unverified ?? .max)
    }

    /// Before each new view of other metadata; see `ShardSet.announce`.
    package func metadataWillChange(to image: MetadataImage) {
        groups.announce(image)
        transactions.announce(image)
    }

    /// After each new view; see `ShardSet.apply`.
    package func replicasChanged() {
        groups.apply()
        transactions.apply()
        peers.markers.giveUpFenced()
        peers.verifier.giveUpFenced()
    }

    /// Refuses everyone who waits: the broker stops.
    package func stop() {
        transactions.stop()
        markers.stop()
        verifier.stop()
        groups.stop()
    }
}
