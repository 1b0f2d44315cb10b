internal import ApusNetworking
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusS3
internal import ApusSettings

/// The store that `remote.storage.url` names. Opening it sends no request: a broker starts while its bucket is away.
struct OpenBucket: Sendable {
    /// For a broker without a limit on its memory.
    private static let defaultCacheBytes = 256 << 20

    let access: ArchiveService.Access
    /// Ends the requests that are under way, and the loop that runs them. Blocks.
    let close: @Sendable () -> Void

    /// nil without the setting.
    ///
    /// - Parameter given: takes the place of the URL's store.
    init?(
        _ configuration: BrokerConfiguration, given: (any ObjectStore)?, memory: MemoryShares?,
        _ world: World, _ network: any Network
    ) throws(StartError) {
        guard let settings = configuration.archive else { return nil }
        let url: ObjectStoreURL
        do { url = try ObjectStoreURL(settings.url) } catch { throw Self.refusal(error) }
        var store = given
        if store == nil, case .directory(let path) = url {
            try Self.check(path, configuration)
            store = DirectoryObjectStore(path, world: world)
        }
        let cacheBytes = memory?.archives ?? Self.defaultCacheBytes
        if let store {
            (access, close) = (ArchiveService.Access(store, cacheBytes: cacheBytes), {})
            return
        }
        let companion: any Network
        do { companion = try network.companion("bucket") } catch { throw StartError(error) }
        do {
            let store = try S3Store(
                url: settings.url, options: Self.options(configuration, settings),
                network: companion, world: world)
            access = ArchiveService.Access(store, cacheBytes: cacheBytes)
            close = {
                store.close()
                companion.shutdown(drainMilliseconds: 0)
            }
        } catch {
            companion.shutdown(drainMilliseconds: 0)
            throw Self.refusal(error)
        }
    }

    private static func refusal(_ reason: some Error) -> StartError {
        .meta("remote.storage.url cannot be used: \(reason)")
    }

    /// A log directory may hold nothing but partitions, and the archive is to outlive it.
    private static func check(_ path: String, _ node: BrokerConfiguration) throws(StartError) {
        let own = names(in: path)
        guard let inside = node.logDirectories.first(where: { own.starts(with: names(in: $0)) })
        else { return }
        throw .meta("remote.storage.url cannot be used: it is in the log directory \(inside)")
    }

    /// From the root on. Symbolic links are not followed.
    private static func names(in path: String) -> [Substring] {
        let start = path.hasPrefix("/") ? "" : PosixProcess.workingDirectory() ?? ""
        return (start + "/" + path).split(separator: "/").reduce(into: []) { names, name in
            if name == ".." { _ = names.popLast() } else if name != "." { names.append(name) }
        }
    }

    private static func options(
        _ configuration: BrokerConfiguration, _ settings: ArchiveConfiguration
    ) -> S3Options {
        let values = configuration.layers.values
        var options = S3Options()
        options.accessKeyID = values.optionalText("remote.storage.access.key.id")
        options.secretAccessKey = values.optionalText("remote.storage.secret.access.key")
        options.sessionToken = values.optionalText("remote.storage.session.token")
        options.credentialEndpoints = .init(names: settings.credentialEndpoints) ?? []
        options.trustStore = settings.trustStore
        options.variables = PosixProcess.variables()
        return options
    }
}
