internal import ApusConnections
internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol

/// Finds the cluster of a node that is one of several and whose log directories name none, before anything
/// else of it runs. Controllers may found one (`FoundingMachine`); a broker asks them.
///
/// What is decided is written in this order: the first voters, then the cluster's id. So a directory with
/// the id is complete, and one without it starts over.
struct ClusterSearch {
    let configuration: BrokerConfiguration
    let world: World
    let network: any Network
    let security: NodeSecurity
    let interruption: StartInterruption
    /// Takes the place of the other controllers in the settings.
    var zooKeeper: ZooKeeperNode?

    var home: String { configuration.metadataLogDirectory }
    private var isController: Bool { configuration.roles.contains(.controller) }
    /// Whether the quorum may be static, with other voters to catch up with.
    private var hasNamedVoters: Bool { configuration.quorum.namedVoters.count > 1 }

    /// The id of the cluster that was found; nil where the directories say it, or say that something is
    /// missing. Blocks for as long as it takes.
    ///
    /// - Parameter directories: open, so no other process can do the same.
    func cluster(
        by traces: ClusterTraces, _ directories: [LogDirectory]
    ) throws -> String? {
        let metadata = "\(home)/\(MetadataLog.partition)"
        if let refusal = try SecondHistory.refusal(in: metadata, world.files) {
            throw StartError.metadata(refusal)
        }
        let hasPartitions = directories.contains { directory in
            directory.logs.contains { $0.topicPartition != MetadataLog.partition }
        }
        switch traces.finding {
        case .member where !isController, .formatted where !isController,
            .forgotten where !isController:
            try replaceMissingCopy(directories)
            return nil
        case .member: return nil
        case .formatted:
            try refuseSecondBeginning()
            if hasPartitions, hasNamedVoters {
                try requireCatchUp(.needed, directories)
            } else if !hasPartitions, MetadataLog.election(besideLogIn: home, world.files) == nil {
                // Kafka's format step leaves no `quorum-state`.
                try requireCatchUp(.undecided, directories)
            }
            return nil
        case .voteless:
            try renounceVotes(directories)
            return nil
        case .nothing where hasPartitions:
            throw MetaPropertiesError.clusterLost(
                path: "\(home)/\(MetaProperties.fileName)", reason: "it is missing",
                node: configuration.nodeID)
        case .nothing: break
        case .forgotten(let clusterID):
            // It could vote twice under the old id.
            world.log(
                .warn,
                "\(home) has lost the metadata of cluster \(clusterID): this controller has no vote there "
                    + "until it is added again, or in a static quorum until it has caught up")
            var meta = MetaProperties(
                clusterID: clusterID, nodeID: configuration.nodeID,
                directoryID: .random(world.random))
            try meta.write(to: home, world.files)
            if hasPartitions, hasNamedVoters {
                try requireCatchUp(.needed, directories)
                return nil
            }
            if hasPartitions {
                try write(VoterSet([]), of: clusterID)
                try makeLog(directories)
                return nil
            }
            for directory in configuration.logDirectories {
                guard
                    case .valid(let known) = try MetaProperties.read(
                        in: directory, files: world.files)
                else { continue }
                meta = known
                meta.clusterID = ""
                try meta.write(to: directory, world.files)
            }
        }
        return isController ? try foundOrJoin(directories) : try askControllers()
    }

    /// Gives the directory a new id if it is that of a voter among others, who could vote twice under the old
    /// one. It keeps its log.
    private func renounceVotes(_ directories: [LogDirectory]) throws {
        guard isController, let directory = directories.first(where: { $0.path == home }),
            case .valid(var meta) = try MetaProperties.read(in: home, files: world.files)
        else { return }
        let replica = QuorumReplica(id: meta.nodeID, directoryID: meta.directoryID)
        let log = try MetadataLog.open(
            in: directory, clusterID: meta.clusterID, replica: replica,
            configuration.metadataSegments, world: world)
        let voters = try log.survey(configured: VoterSet([]), replica: replica).log.voters.current
        if !voters.contains(replica) || voters.isOnly(replica) { return }
        world.log(
            .warn,
            "\(home) has lost this controller's votes (quorum-state): it has no vote in cluster "
                + "\(meta.clusterID) until it is added again")
        meta.directoryID = .random(world.random)
        try meta.write(to: home, world.files)
    }

    /// Begins an empty metadata log whose votes count only as `CatchUp` allows.
    private func requireCatchUp(_ stage: CatchUp.Stage, _ directories: [LogDirectory]) throws {
        guard case .valid(let meta) = try MetaProperties.read(in: home, files: world.files),
            // A log in another directory is refused later, and the error says where it is.
            directories.allSatisfy({ $0.path == home || $0.log(MetadataLog.partition) == nil })
        else { return }
        let log = "\(home)/\(MetadataLog.partition)"
        try world.files.createDirectoryDurably(log)
        try MetadataLog.persist(
            ElectionState(epoch: .zero, catchUp: stage),
            of: QuorumReplica(id: meta.nodeID, directoryID: meta.directoryID),
            clusterID: meta.clusterID, in: log, world.files)
        try makeLog(directories)
    }

    /// Gives a broker that has lost its copy of the metadata log an empty one, to be fetched again.
    private func replaceMissingCopy(_ directories: [LogDirectory]) throws {
        guard directories.allSatisfy({ $0.log(MetadataLog.partition) == nil }) else { return }
        // Without the cluster's id the start fails, and says what to restore.
        let isMember = try directories.contains { directory in
            let found = try MetaProperties.read(in: directory.path, files: world.files)
            if case .valid = found { return true } else { return false }
        }
        guard isMember else { return }
        world.log(.info, "\(home) has no metadata log: this broker fetches it from the controllers")
        try makeLog(directories)
    }

    /// The log exists from here on, so that nobody takes it for one that is missing.
    private func makeLog(_ directories: [LogDirectory]) throws {
        guard let directory = directories.first(where: { $0.path == home }),
            directory.log(MetadataLog.partition) == nil
        else { return }
        _ = try directory.createLog(
            MetadataLog.partition, topicID: .clusterMetadata,
            configuration: MetadataLog.configuration)
    }

    /// Refuses to join a cluster other than the one that this node was told to expect.
    private func checkExpected(_ clusterID: String) throws {
        guard let expected = configuration.initialClusterID, expected.exact != clusterID.exact
        else { return }
        throw StartError.meta(
            "the controllers belong to cluster \(clusterID.printable), but CLUSTER_ID is "
                + "\(expected.printable): give all nodes the same CLUSTER_ID")
    }

    private func write(_ voters: VoterSet, of clusterID: String) throws {
        let log = "\(home)/\(MetadataLog.partition)"
        try world.files.createDirectoryDurably(log)
        try SnapshotFiles(directory: log, files: world.files).writeFounding(
            of: voters, clusterID: clusterID)
    }
}

// MARK: Controllers

extension ClusterSearch {
    private func foundOrJoin(_ directories: [LogDirectory]) throws -> String {
        let founding = "\(home)/\(MetadataLog.partition)/\(SnapshotID.founding.fileName)"
        if try world.files.attributes(founding) != nil { try world.files.remove(founding) }
        var meta = MetaProperties(
            clusterID: "", nodeID: configuration.nodeID, directoryID: .random(world.random))
        if case .unclaimed(let known) = try MetaProperties.read(in: home, files: world.files) {
            meta = known
        } else {
            // Others may hear of it, so it has to last.
            try meta.write(to: home, world.files)
        }
        switch try decision(of: QuorumReplica(id: meta.nodeID, directoryID: meta.directoryID)) {
        case .found(let clusterID, let voters):
            try checkExpected(clusterID)
            let names = voters.voters.map { "\($0.id)" }.joined(separator: ", ")
            world.log(.info, "new cluster \(clusterID) of the controllers \(names)")
            try write(voters, of: clusterID)
            return clusterID
        case .follow(let clusterID):
            try checkExpected(clusterID)
            world.log(
                .info,
                "this controller joins cluster \(clusterID), where it has no vote until it is added"
            )
            try write(VoterSet([]), of: clusterID)
            return clusterID
        case .catchUp(let clusterID):
            try checkExpected(clusterID)
            world.log(
                .info,
                "this controller joins cluster \(clusterID), where it has no vote until it has caught up"
            )
            // After a crash between these two, the next start finds the log lost, and starts over.
            meta.clusterID = clusterID
            try meta.write(to: home, world.files)
            try requireCatchUp(.needed, directories)
            return clusterID
        case .giveUp(let reason): throw StartError.meta(reason)
        }
    }

    /// Takes the controller's addresses until it is decided. Then nobody is answered any more.
    private func decision(of replica: QuorumReplica) throws -> FoundingMachine.Decision {
        if let zooKeeper { return try zooKeeper.decision(of: replica) }
        let own = try network.companion("founding")
        defer { own.shutdown(drainMilliseconds: 0) }
        let bound = try own.bind(to: configuration.controllerListeners, configuration, security)
        let candidate = FoundingCandidate(
            voter: QuorumVoter(
                id: replica.id, directoryID: replica.directoryID,
                endpoints: configuration.controllerEndpoints(at: bound.map(\.endpoint.port)),
                kraftVersions: 0...1),
            process: .random(world.random), controllers: configuration.quorum.controllerNames)
        let founder = ClusterFounder(
            candidate, among: configuration.quorum.namedControllers(than: candidate.voter.id),
            isNamed: configuration.quorum.isNamed, clusterID: configuration.initialClusterID,
            network: security.controllers(over: own), world: world)
        let router = ControllerRoutes.router(
            founder: founder, access: security.accessGuard { nil }, log: world.log)
        for listener in bound { listener.accept { [security] in security.handler(of: $0, router) } }
        try interruption.wait(on: own) { founder.start($0) }
        guard let decision = founder.decision else { throw StartError.cutShort }
        return decision
    }
}

// MARK: Brokers

extension ClusterSearch {
    /// Between two questions, in milliseconds.
    private static let pause: Int64 = 100

    /// Asks one controller after another until one says which cluster it belongs to.
    private func askControllers() throws -> String {
        let own = try network.companion("search")
        defer { own.shutdown(drainMilliseconds: 0) }
        let links = configuration.quorum.namedControllers(than: configuration.nodeID).map {
            PeerLink(
                to: $0.endpoint, network: security.controllers(over: own), clientID: "apus-broker")
        }
        let found = Guarded<String?>(nil)
        let loop = own.loops[0]
        @Sendable func ask(_ number: Int, _ done: @escaping @Sendable () -> Void) {
            var request = DescribeClusterRequest()
            request.endpointType = 2
            links[number % links.count].call(request, within: 2000, in: 1...2) { result in
                if case .success(let response) = result, response.errorCode == 0 {
                    found.withLock { $0 = response.clusterId }
                    return done()
                }
                if number == 50 {
                    world.log(.warn, "no controller says yet which cluster this broker belongs to")
                }
                _ = loop.schedule(at: loop.now.adding(milliseconds: Self.pause)) {
                    ask(number + 1, done)
                }
            }
        }
        try interruption.wait(on: own) { done in loop.execute { ask(0, done) } }
        guard let clusterID = found.withLock({ $0 }) else { throw StartError.cutShort }
        try checkExpected(clusterID)
        world.log(.info, "this broker joins cluster \(clusterID)")
        return clusterID
    }
}
