internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusRequests
internal import ApusSettings

extension ClusterSearch {
    /// Keeps a controller that was formatted with `--standalone` from beginning a cluster that exists.
    ///
    /// It has held no election yet, and is the only voter. So if another controller with the same cluster id
    /// has seen an election, that was in another history. A controller that does not respond is passed over,
    /// because the first voter of a new cluster starts before the others.
    func refuseSecondBeginning() throws {
        let others = configuration.quorum.namedControllers(than: configuration.nodeID)
        guard configuration.roles.contains(.controller), !others.isEmpty,
            case .valid(let meta) = try MetaProperties.read(in: home, files: world.files)
        else { return }
        let snapshots = SnapshotFiles(
            directory: "\(home)/\(MetadataLog.partition)", files: world.files)
        let replica = QuorumReplica(id: meta.nodeID, directoryID: meta.directoryID)
        guard snapshots.founders(of: meta.clusterID).isOnly(replica),
            let witness = try witness(of: meta.clusterID, among: others.map(\.endpoint))
        else { return }
        throw StartError.metadata(
            "\(home) was formatted with --standalone, but cluster \(meta.clusterID.printable) exists "
                + "already: controller \(witness) belongs to it. To rejoin it, empty \(home), and "
                + "format it with --no-initial-controllers or not at all")
    }

    /// One of the controllers that has seen an election in the cluster. Asks each of them once.
    private func witness(of clusterID: String, among controllers: [Endpoint]) throws -> Endpoint? {
        let own = try network.companion("search")
        defer { own.shutdown(drainMilliseconds: 0) }
        let listener = configuration.quorum.listenerName
        let peers = QuorumPeers(
            network: security.controllers(over: own), clusterID: clusterID, listener: listener,
            bootstrap: [], addresses: VoterAddresses(configured: []), world: world)
        let timeout = configuration.layers.values.int64("controller.quorum.request.timeout.ms")
        let found = Guarded<Endpoint?>(nil)
        try interruption.wait(on: own) { done in
            let responses = Gathered<Void>(controllers.count) { _ in done() }
            own.loops[0].execute {
                for (index, controller) in controllers.enumerated() {
                    let peer = QuorumPeer(
                        id: .none,
                        endpoints: [
                            .init(name: listener, host: controller.host, port: controller.port)
                        ])
                    peers.send(.fetch(.probe(by: nil)), to: .peer(peer), among: [], within: timeout)
                    { outcome in
                        if case .success(let answer) = outcome, answer.epoch > .zero {
                            found.withLock { $0 = $0 ?? controller }
                        }
                        responses.put((), at: index)
                    }
                }
            }
        }
        return found.withLock { $0 }
    }
}
