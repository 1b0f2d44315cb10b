internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusServer
internal import ApusSettings
internal import LogCore

/// `--recover-quorum`: makes a stopped controller the only voter, after most voters were lost for good.
///
/// Without `--execute` it only reports how far this node's metadata log goes, on a broker too, so that
/// the operator can choose the survivor. With it, one batch changes the voters (`ForcedQuorum`), and
/// further ones protect the partitions from what was lost. After a crash the command can be repeated.
package struct QuorumRecovery: Sendable {
    let configuration: BrokerConfiguration
    let executes: Bool

    /// Returns the report for standard output.
    ///
    /// - Throws: if the node runs or has no metadata log, or if root runs this on another user's data.
    package func run(_ world: World) throws -> String {
        // Even the report replaces checkpoint files.
        let meta = "\(configuration.metadataLogDirectory)/\(MetaProperties.fileName)"
        if let owner = PosixProcess.ownerOtherThanRoot(of: meta) {
            throw StartError.metadata(
                "\(meta) belongs to user \(owner), who could not use the files that root would write: "
                    + "run --recover-quorum as that user")
        }
        do {
            let named = try configuration.withStoredID(world.files)
            return try QuorumRecovery(configuration: named, executes: executes).report(world)
        } catch let error as MetadataLogError {
            throw StartError(error)
        }
    }

    private func report(_ world: World) throws -> String {
        try MetadataLog.whileStopped(configuration, world) { log, found in
            let (report, replay) = try describe(log, found)
            return (report + (try recover(log, found.log, replay))).map { $0 + "\n" }.joined()
        }
    }

    /// Returns what was done, or would be.
    private func recover(
        _ log: MetadataLog, _ found: QuorumLog, _ replay: MetadataReplay
    ) throws -> [String] {
        let node = configuration.nodeID
        guard configuration.roles.contains(.controller) else {
            return ["Nothing was changed: only a controller can become the quorum."]
        }
        if found.voters.current.isOnly(log.replica) {
            // The epoch is stored last, so a lower one shows that a recovery was interrupted.
            let last = found.lastEpoch
            guard executes, last > .zero, ForcedQuorum.elections(before: last) == 0,
                stored(beside: log)?.epoch ?? .zero < last
            else { return ["Nothing was changed: node \(node) is the only voter already."] }
        }
        let warning = [
            "Metadata changes after that record are lost: topics, settings, ACLs, credentials, leader",
            "elections and producer ids. Run this on every surviving node to see whose log goes furthest.",
        ]
        guard executes else {
            return warning + [
                "Nothing was changed. With --execute, node \(node) becomes the only voter."
            ]
        }
        let ports = configuration.controllerListeners.map(\.port)
        let survivor = QuorumVoter(
            id: node, directoryID: log.replica.directoryID,
            endpoints: configuration.controllerEndpoints(at: ports), kraftVersions: 0...1)
        let latest = max(found.lastEpoch, stored(beside: log)?.epoch ?? .zero)
        guard let forced = ForcedQuorum(of: survivor, after: latest) else {
            throw MetadataLogError.epochsExhausted(path: log.directory)
        }
        try log.append(forced.records, epoch: forced.epoch)
        let safeguards = ForcedQuorum.safeguards(after: replay)
        for batch in MetadataLogCodec.batches(of: safeguards, at: replay.published.metadataVersion)
        {
            try log.append(batch, epoch: forced.epoch)
        }
        try log.log.flush()
        try log.persist(ElectionState(epoch: forced.epoch, history: stored(beside: log)?.history))
        return warning + [
            "Node \(node) is now the only voter, from epoch \(forced.epoch) on. Start it, then add "
                + "controllers with apus quorum add."
        ]
    }

    /// What `quorum-state` says. The survivor's votes do not matter any more, so it may be damaged.
    private func stored(beside log: MetadataLog) -> ElectionState? {
        let path = "\(log.directory)/\(MetadataLog.electionFile)"
        let text = (try? log.world.files.readAll(path, limit: 64 << 10))?.text
        return try? ElectionState(text: text ?? "")
    }

    private func describe(
        _ log: MetadataLog, _ found: FoundMetadata
    ) throws -> (lines: [String], replay: MetadataReplay) {
        var replay = MetadataReplay(
            from: found.snapshot?.image ?? MetadataImage(clusterID: log.clusterID))
        var extent = ReplayedExtent()
        if case .snapshotHeader(let time)? = found.snapshot?.controls.first {
            extent.lastAppended = time
        }
        let start = found.snapshot?.id.endOffset ?? .zero
        try log.replay(start..<found.log.end, into: &replay, &extent)
        let image = replay.published
        let age = max(0, log.world.clock.wall().rawValue - max(0, extent.lastAppended.rawValue))
        let voters = found.log.voters.current.voters.map { "\($0.id)" }.joined(separator: ", ")
        var lines = [
            "node \(configuration.nodeID) of cluster \(log.clusterID)",
            "voters: \(voters.isEmpty ? "none recorded or configured, as on a single node" : voters)",
            "metadata log: epoch \(found.log.lastEpoch), end offset \(found.log.end), last record "
                + "\(age / 1000) s ago",
            "topics: \(image.topics.values.count { _ in true })",
        ]
        let unknown = partitionsOnDisk(log.world.files).filter { image.partition($0) == nil }
        if !unknown.isEmpty {
            lines.append("partitions on disk that this log does not know: \(unknown.firstFew)")
        }
        return (lines, replay)
    }

    /// By the names of their directories. A log directory that cannot be read is left out.
    private func partitionsOnDisk(_ files: any FileSystem) -> [TopicPartition] {
        let names = configuration.logDirectories.flatMap { (try? files.list($0)) ?? [] }
        return names.compactMap { name -> TopicPartition? in
            guard let dash = name.lastIndex(of: "-"), let index = Int32(name[dash...].dropFirst())
            else { return nil }
            return TopicPartition(topic: String(name[..<dash]), partition: PartitionIndex(index))
        }.filter { $0 != MetadataLog.partition }.sorted()
    }
}

extension MetadataLog {
    /// Opens the metadata log of a node that does not run, and holds its directory's lock meanwhile.
    static func whileStopped<Result>(
        _ configuration: BrokerConfiguration, _ world: World,
        _ body: (MetadataLog, FoundMetadata) throws -> Result
    ) throws -> Result {
        let home = configuration.metadataLogDirectory
        let path = "\(home)/\(partition)"
        try MetaProperties.check(
            configuration.logDirectories, node: configuration.nodeID, world: world)
        guard case .valid(let meta) = try MetaProperties.read(in: home, files: world.files),
            meta.directoryID != .zero,
            try hasRecords(in: path, world.files)
                || !((try? SnapshotFiles(directory: path, files: world.files).list()) ?? []).isEmpty
        else {
            throw StartError.metadata(
                "\(home) has no metadata log with records, or no complete \(MetaProperties.fileName)"
            )
        }
        let directory = try LogDirectory.open(
            home, world: world, defaults: Self.configuration, hooks: StoreDirectory.hooks,
            configuration: { $0 == partition ? Storage.metadataConfiguration : nil })
        // The broker's last stop stays as clean as it was. If closing fails, the next start recovers.
        defer { try? directory.close(brokerEpoch: directory.report.brokerEpoch) }
        let replica = QuorumReplica(id: meta.nodeID, directoryID: meta.directoryID)
        let log = try open(
            in: directory, clusterID: meta.clusterID, replica: replica,
            configuration.metadataSegments, world: world)
        // Not the voters of a node that is alone: the settings may have been edited since.
        let configured = VoterSet(configuration.quorum.namedVoters)
        return try body(log, try log.survey(configured: configured, replica: replica))
    }
}
