internal import ApusCoordination
internal import ApusLogEngine
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import LogCore

extension Storage {
    /// Claims and opens the log directories; after a crash they are recovered. Where it throws, they
    /// are as clean as they were.
    ///
    /// A directory that cannot be used is left out, as in Kafka, unless it is or may be the one with
    /// the cluster's metadata, or is a broker's last one for partitions.
    ///
    /// Where other controllers are named and nothing says which cluster the node is of, this waits until
    /// they do, or until all of them found one.
    static func open(
        _ configuration: BrokerConfiguration, _ world: World, _ network: any Network,
        _ security: NodeSecurity, _ interruption: StartInterruption = StartInterruption(),
        memory: MemoryShares? = nil, zooKeeper: ZooKeeperNode? = nil
    ) throws(StartError) -> (Storage, clusterID: String) {
        var opening = StorageOpening(configuration: configuration, world: world, memory: memory)
        let search = ClusterSearch(
            configuration: configuration, world: world, network: network, security: security,
            interruption: interruption, zooKeeper: zooKeeper)
        do {
            return try opening.run(search)
        } catch {
            for directory in opening.directories { try? directory.close() }
            switch error {
            case let error as StartError: throw error
            case let error as MetaPropertiesError: throw StartError(error)
            case let error as LogError: throw StartError(error)
            default: throw .log("\(error)")
            }
        }
    }
}

/// The way from `log.dirs` to open directories.
private struct StorageOpening {
    let configuration: BrokerConfiguration
    let world: World
    let memory: MemoryShares?
    private(set) var directories: [LogDirectory] = []
    private var unusable: [(path: String, error: LogError)] = []

    init(configuration: BrokerConfiguration, world: World, memory: MemoryShares?) {
        self.memory = memory
        self.configuration = configuration
        self.world = world
    }

    mutating func run(_ search: ClusterSearch) throws -> (Storage, clusterID: String) {
        let (paths, node) = (configuration.logDirectories, configuration.nodeID)
        // Whose they are is looked at before anything is touched, and written when no other
        // process can do the same.
        try MetaProperties.check(paths, node: node, world: world)
        try StoreDirectory.requireAllPartitions(in: paths, world.files)
        // A log that is opened has files, if it had none before.
        let traces =
            configuration.quorum.isAlone
            ? nil : try ClusterTraces(configuration, files: world.files)
        for path in paths {
            do throws(LogError) {
                directories.append(try open(path))
            } catch {
                try doWithout(path, error)
            }
        }
        var hasMetadata: Bool { directories.contains { $0.log(MetadataLog.partition) != nil } }
        // The metadata may be in there: a new cluster is no way to find out.
        if !hasMetadata, let first = unusable.first { throw first.error }
        try checkNoPartitionsApart()
        try MetaProperties.followMetadataLog(
            to: configuration.metadataLogDirectory, among: directories.map(\.path), node: node,
            world: world)
        let cluster = try traces.flatMap { try search.cluster(by: $0, directories) }
        let claim = try MetaProperties.claim(
            directories.map(\.path),
            founding: hasMetadata ? nil : configuration.metadataLogDirectory, cluster: cluster,
            node: node, world: world)
        var ids: [UUID128] = []
        for (directory, id) in zip(directories, claim.directoryIDs) {
            switch id {
            case .success(let id): ids.append(id)
            case .failure(let error):
                try doWithout(directory.path, .io(error))
                directories.removeAll { $0 === directory }
                try? directory.close()
            }
        }
        if let first = unusable.first, configuration.roles.contains(.broker),
            unusable.count == configuration.partitionDirectories.count
        {
            throw first.error
        }
        let storage = Storage(
            world: world, clusterID: claim.clusterID, directories: directories, directoryIDs: ids,
            newDirectories: claim.newDirectories, unusableDirectories: unusable.map(\.path))
        return (storage, claim.clusterID)
    }

    /// Refuses partitions in a directory that is the metadata log's alone: the controller does not know it.
    private func checkNoPartitionsApart() throws(StartError) {
        let paths = configuration.partitionDirectories
        for directory in directories where !paths.contains(directory.path) {
            let partitions = directory.logs.map(\.topicPartition).filter {
                $0 != MetadataLog.partition
            }
            if partitions.isEmpty { continue }
            throw .metadata(
                "metadata.log.dir=\(directory.path) is not one of log.dirs, but holds partitions: "
                    + "\(partitions.sorted().firstFew). Add it to log.dirs")
        }
    }

    private func open(_ path: String) throws(LogError) -> LogDirectory {
        let lines = RecoveryLines(path: path, world: world)
        let values = configuration.layers.values
        let count = configuration.partitionDirectories.count
        let directory = try LogDirectory.open(
            path, world: world, defaults: .unclaimed,
            // A quarter of the process' descriptors for logs, the rest for connections.
            openFiles: world.files.descriptorLimit / 4 / count,
            producerBytes: (memory?.producers ?? .max) / count,
            hooks: StoreDirectory.hooks,
            keepsInventory: configuration.roles.contains(.broker),
            neighbors: configuration.partitionDirectories.filter { $0 != path },
            pageCache: values.bool("log.page.cache.management.enable")
                ? PageCacheSizes(
                    step: values.int("internal.log.page.cache.step.bytes"),
                    unwritten: (memory?.unwritten ?? .max) / count) : nil,
            configuration: { $0 == MetadataLog.partition ? Storage.metadataConfiguration : nil },
            progress: { lines.note($0) })
        do throws(LogStoreError) {
            try StoreDirectory.endTransactions(in: directory)
        } catch {
            world.log(
                .error,
                "transactions of the embedded store in \(path) cannot be ended: \(error). Consumers of "
                    + "committed records wait for them until the next start")
        }
        let report = directory.report
        let state = report.wasCleanStop ? "as a clean stop left them" : "checked"
        world.log(.info, "\(path): \(report.logCount) logs, \(state)")
        return directory
    }

    /// - Throws: `error`, where it is not about the directory's disk or files, and where the metadata
    ///   is to be in the directory.
    private mutating func doWithout(_ path: String, _ error: LogError) throws(LogError) {
        var remedy = ""
        switch error {
        case .io(let cause) where cause.isNoSpace:
            remedy = ". Free some space on that disk, and restart the broker"
        case .io(let cause) where !cause.isOutOfDescriptors: break
        case .offline: break
        default: throw error
        }
        guard path != configuration.metadataLogDirectory else { throw error }
        world.log(
            .error,
            "log directory \(path) cannot be used: \(error). The broker starts without it, and its "
                + "partitions are offline until the next start\(remedy)")
        unusable.append((path, error))
    }
}

extension LogConfiguration {
    /// Of a log that no topic has claimed, or not yet: nothing is deleted, compacted or rolled.
    fileprivate static var unclaimed: LogConfiguration {
        var configuration = LogConfiguration()
        configuration.cleanup = []
        configuration.segmentMilliseconds = .max
        configuration.retentionMilliseconds = -1
        return configuration
    }
}
