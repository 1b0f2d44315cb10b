internal import ApusCoordination
internal import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
internal import ApusServer
package import ApusSettings

/// Makes the log directories of a node ready for a cluster of several nodes (`--format`): all of them
/// get the same cluster id, by which they know each other. Done once, before the first start.
package struct NodeFormat: Sendable {
    /// Who votes first in the metadata quorum.
    package enum Voters: Sendable {
        /// The log does not say: it is `controller.quorum.voters`, or a leader that this node finds.
        case unnamed
        case standalone
        /// This node among them.
        case listed([QuorumVoter])
    }

    package let configuration: BrokerConfiguration
    package let clusterID: String
    private let voters: Voters
    /// nil where the release that first leads the cluster decides.
    private let features: InitialFeatures?

    init(
        _ configuration: BrokerConfiguration, clusterID: String, voters: Voters,
        features: InitialFeatures?
    ) {
        self.configuration = configuration
        self.clusterID = clusterID
        self.voters = voters
        self.features = features
    }

    /// Directories that are this node's in this cluster already stay as they are.
    ///
    /// - Throws: where one belongs to another node or cluster; nothing is changed then.
    package func run(_ world: World) throws {
        let (directories, files) = (configuration.logDirectories, world.files)
        var missing: [String] = []
        for directory in directories {
            try files.createDirectoryDurably(directory)
            guard case .valid(let meta) = try MetaProperties.read(in: directory, files: files)
            else {
                missing.append(directory)
                continue
            }
            let path = "\(directory)/\(MetaProperties.fileName)"
            if meta.nodeID != configuration.nodeID {
                throw MetaPropertiesError.otherNode(
                    path: path, found: meta.nodeID, expected: configuration.nodeID)
            }
            if meta.clusterID.exact != clusterID.exact {
                throw MetaPropertiesError.otherCluster(
                    path: path, found: meta.clusterID, expected: clusterID)
            }
        }
        let home = configuration.metadataLogDirectory
        if case .standalone = voters, !missing.contains(home) { try checkStandalone(world) }
        for directory in missing {
            try features?.write(to: directory, world)
            var id = UUID128.random(world.random)
            if directory == home, configuration.roles.contains(.controller) {
                id = try makeLog(in: home, proposed: id, world)
            }
            let meta = MetaProperties(
                clusterID: clusterID, nodeID: configuration.nodeID, directoryID: id)
            // Last: whoever has this file is ready.
            try meta.write(to: directory, files)
        }
    }

    /// `--standalone` cannot change the voters of a formatted directory, and must not seem to.
    ///
    /// Scripts repeat it before every start, so it only warns if this node began the quorum alone.
    private func checkStandalone(_ world: World) throws {
        let home = configuration.metadataLogDirectory
        let advice = "to make this controller the only voter of its cluster, use --recover-quorum"
        let snapshots = SnapshotFiles(
            directory: "\(home)/\(MetadataLog.partition)", files: world.files)
        var founders: [BrokerID] = []
        for case .voters(let voters) in try snapshots.loadFounding(clusterID: clusterID)?.controls
            ?? []
        {
            founders = voters.map(\.id)
        }
        if founders != [configuration.nodeID] {
            let isAlone = try? MetadataLog.whileStopped(configuration, world) { log, found in
                let voters = found.log.voters.current
                return voters.isOnly(log.replica)
                    || voters.count == 0 && configuration.quorum.isAlone
            }
            guard isAlone == true else {
                throw StartError.metadata(
                    "\(home) is formatted already, and not with --standalone; \(advice)")
            }
        }
        world.log(.warn, "\(home) is formatted already, so --standalone changes nothing; \(advice)")
    }

    /// Writes what a controller's log begins with. Returns the directory's id.
    private func makeLog(
        in home: String, proposed id: UUID128, _ world: World
    ) throws -> UUID128 {
        let directory = "\(home)/\(MetadataLog.partition)"
        if try MetadataLog.hasRecords(in: directory, world.files) {
            throw StartError.metadata(
                "\(directory) holds the metadata of a cluster: restore \(home)/"
                    + "\(MetaProperties.fileName), or move both away")
        }
        try world.files.createDirectoryDurably(directory)
        let first = firstVoters(proposed: id)
        let id = first.first { $0.id == configuration.nodeID }?.directoryID ?? id
        if !first.isEmpty {
            try SnapshotFiles(directory: directory, files: world.files).writeFounding(
                of: VoterSet(first), clusterID: clusterID)
        }
        // It tells this log from one that was lost, and with it the votes.
        try MetadataLog.persist(
            .initial, of: QuorumReplica(id: configuration.nodeID, directoryID: id),
            clusterID: clusterID, in: directory, world.files)
        return id
    }

    /// Those that the log is to name.
    private func firstVoters(proposed id: UUID128) -> [QuorumVoter] {
        switch voters {
        case .unnamed: return []
        case .listed(let voters): return voters
        case .standalone:
            let ports = configuration.controllerListeners.map(\.port)
            return [
                QuorumVoter(
                    id: configuration.nodeID, directoryID: id,
                    endpoints: configuration.controllerEndpoints(at: ports), kraftVersions: 0...1)
            ]
        }
    }
}
