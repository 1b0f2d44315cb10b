internal import ApusClient
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// The client of a standby's source.
actor Source {
    private static let timeoutMilliseconds: Int64 = 10_000

    nonisolated let site: Site
    nonisolated let link: StandbyRecord
    private var client: Cluster?

    /// - Parameter link: without a cluster id, any cluster will do.
    init(_ link: StandbyRecord, from site: Site) {
        self.link = link
        self.site = site
    }

    nonisolated var choice: StandbyChoice {
        StandbyChoice(included: link.included, excluded: link.excluded)
    }

    /// Throws if the address leads to another cluster, such as this one after a change of DNS.
    func cluster() async throws -> Cluster {
        let cluster = try client ?? makeClient()
        client = cluster
        let id = try await cluster.identifier()
        if link.peerClusterId.isEmpty || id.exact == link.peerClusterId.exact { return cluster }
        // A client stays with the first cluster that it meets.
        await close()
        throw Obstacle("\(link.servers) belongs to cluster \(id), not to \(link.peerClusterId)")
    }

    func admin() async throws -> Admin { Admin(try await cluster()) }

    func close() async { await client.take()?.close() }

    /// The chosen topics.
    func topics() async throws -> [ClusterMetadata.Topic] {
        let choice = choice
        return try await cluster().describe(topics: nil).topics.filter {
            choice.contains($0.name) && !$0.partitions.isEmpty
        }
    }

    /// The chosen topics that `topics` leaves out without a word. An Apus source has them in its points.
    func hiddenTopics() async throws -> [String] {
        let visible = try await cluster().describe(topics: nil).topics.map(\.name)
        return try await admin().hiddenTopics(besides: visible).filter(choice.contains)
    }

    /// Asks an Apus. nil if the source has only Kafka's requests.
    func ask(_ command: StandbyCommand) async throws -> ManageStandbyResponse? {
        var told = StandbyRecord()
        (told.included, told.excluded) = (link.included, link.excluded)
        told.peerClusterId = site.image.clusterID
        do {
            return try await admin().manageStandby(
                command, .with { $0.link = told.encoded(version: 0) })
        } catch let error as ClientError where error.isUnsupported {
            return nil
        } catch let error as ClientError where error.code == .clusterAuthorizationFailed {
            let right = command == .handOver ? "Alter" : "ClusterAction"
            throw Obstacle("the standby's user needs \(right) on the source's cluster")
        }
    }

    private func makeClient() throws -> Cluster {
        guard let servers = BootstrapServers(link.servers) else {
            throw Obstacle("'\(link.servers)' is not a list of HOST:PORT")
        }
        var configuration = ClusterConfiguration(servers: servers)
        configuration.clientID = "apus-standby-\(site.view.now.settings.nodeID)"
        configuration.timeoutMilliseconds = Self.timeoutMilliseconds
        let settings = Dictionary(link.settings.map { ($0.name, $0.value) }) { $1 }
        try configuration.apply(settings, files: SentFiles(files: link.files))
        return try Cluster(configuration, world: site.world, host: (site.network, site))
    }
}

/// The files that came with the settings. The settings cannot make a broker read one of its own.
private struct SentFiles: FileSystem {
    let files: [StandbyRecord.ClientFile]

    func open(_ path: String, _: OpenMode) throws(FileError) -> any File {
        guard let file = files.first(where: { $0.path.exact == path.exact }) else {
            throw refusal(path)
        }
        return HeldBytes(file.content)
    }

    func attributes(_: String) -> FileAttributes? { nil }
    func list(_: String) -> [String] { [] }
    func lock(_: String) -> (any FileLock)? { nil }
    func capacity(_: String) -> (total: Int, free: Int) { (0, 0) }
    func createDirectory(_ path: String) throws(FileError) { throw refusal(path) }
    func rename(_ path: String, to _: String) throws(FileError) { throw refusal(path) }
    func remove(_ path: String) throws(FileError) { throw refusal(path) }
    func removeDirectory(_ path: String) throws(FileError) { throw refusal(path) }
    func synchronizeDirectory(_ path: String) throws(FileError) { throw refusal(path) }

    private func refusal(_ path: String) -> FileError {
        FileError(
            operation: "use a file that was not sent with the source's settings", path: path,
            code: FileError.badData)
    }
}
