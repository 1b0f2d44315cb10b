internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// Calls the registry at `schema.registry.url`. If that proves to be a gateway on this gateway's
/// own topic, reads and writes the topic from then on. Callable from any thread.
///
/// Without a login for the registry it compares the topics as soon as the registry responds, so that
/// a later outage does no harm. With a login it does so only if the registry refuses it.
///
/// The proof is the topic's id, because separate clusters often share a cluster id from an example.
final class NamedRegistry: RecordSchemas {
    /// Has the id of a registry's topic, in its responses to callers without a login too.
    static let topicHeader = "Apus-Schemas-Topic-Id"

    private struct State {
        /// Set once the topic has proved to be the same. It may still be loading.
        var local: Registry?
        /// The comparison that is under way or has just ended. Requests share it.
        var comparison: Promise<Void>?
    }

    private let remote: RemoteRegistry
    private let own: Registry?
    private let settings: GatewaySettings
    private let kafka: Kafka
    private let tasks: TaskSet
    private let world: World
    private let state = Guarded(State())

    /// - Parameter own: the registry that this gateway already runs, if any.
    init(_ settings: GatewaySettings, own: Registry?, kafka: Kafka, tasks: TaskSet, world: World)
        throws
    {
        remote = try RemoteRegistry(settings)
        (self.settings, self.own, self.kafka) = (settings, own, kafka)
        (self.tasks, self.world) = (tasks, world)
    }

    /// Call this once, when the gateway starts. It returns early if it is cancelled.
    func compareOnceReachable() async {
        if settings.hasRemoteLogin { return }
        var backoff = Backoff(100...10_000)
        while !Task.isCancelled {
            if let isShared = await sharesTopic() {
                if isShared { try? await compareTopics() }
                return
            }
            await kafka.cluster.pause(milliseconds: backoff.next())
        }
    }

    func schema(id: Int32, subject: String?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        try await ask { try await $0.schema(id: id, subject: subject, rights: rights) }
    }

    func schema(subject: String, version: Int32?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        try await ask { try await $0.schema(subject: subject, version: version, rights: rights) }
    }

    func register(_ text: String, type: SchemaType, subject: String, rights: (any SubjectRights)?)
        async throws -> RegisteredSchema
    {
        try await ask { try await $0.register(text, type: type, subject: subject, rights: rights) }
    }

    private func ask(_ question: (any RecordSchemas) async throws -> RegisteredSchema) async throws
        -> RegisteredSchema
    {
        if let local = state.withLock({ $0.local }), local.known != nil {
            return try await question(local)
        }
        do {
            return try await question(remote)
        } catch let error as SchemaRegistryError where [.denied, .unavailable].contains(error.kind)
        {
            if mayLackSettings(error) { try await compareTopics() }
            guard let local = state.withLock({ $0.local }) else { throw error }
            return try await question(local)
        }
    }

    /// A certificate that is not trusted looks like an outage.
    private func mayLackSettings(_ error: SchemaRegistryError) -> Bool {
        error.kind == .denied || error.kind == .unavailable && !spareTrustStores.isEmpty
    }

    /// Those of the brokers and of the listeners, if the registry needs one and has none of its own.
    private var spareTrustStores: [[String: String]] {
        let given = settings.remoteRegistry
        guard given["schema.registry.url"]?.lowercased().contains("https:") == true,
            !given.keys.contains(where: { $0.contains("ssl.truststore.") })
        else { return [] }
        return [settings.kafkaProperties, settings.tls]
            .map { $0.filter { $0.key.hasPrefix("ssl.truststore.") } }.filter { !$0.isEmpty }
    }

    private func compareTopics() async throws {
        let fresh = Promise<Void>()
        let comparison = state.withLock { state in
            state.comparison = state.comparison ?? fresh
            return state.comparison
        }
        if comparison === fresh {
            let task = tasks.start { [self] in
                if await sharesTopic() == true { return await followTopic(loaded: fresh) }
                fresh.succeed()
                await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
                state.withLock { $0.comparison = nil }
            }
            if task == nil { fresh.succeed() }
        }
        try await comparison?.value
    }

    /// nil while the registry or the cluster does not respond.
    private func sharesTopic() async -> Bool? {
        for trust in [[:]] + spareTrustStores {
            var probe = settings
            for (key, value) in trust { probe.remoteRegistry["schema.registry.\(key)"] = value }
            let registry = trust.isEmpty ? remote : try? RemoteRegistry(probe)
            guard let id = await registry?.header(Self.topicHeader) else { continue }
            if id.isEmpty { return false }
            do {
                return try await kafka.admin.describeTopic(settings.topic).id == id
            } catch {
                let kind = (error as? KafkaError)?.kind
                return kind == .unknownTopic || kind == .authorizationFailed ? false : nil
            }
        }
        return nil
    }

    /// - Parameter loaded: also finished when requests have waited long enough.
    private func followTopic(loaded: Promise<Void>) async {
        defer { loaded.succeed() }
        do {
            let local = try own ?? Registry(settings, world: world)
            state.withLock { $0.local = local }
            world.log(
                .info,
                "schema.registry.url is a gateway on \(settings.topic), so records use that topic")
            if own != nil { return }
            tasks.start { [self] in
                await kafka.cluster.pause(milliseconds: settings.writeMilliseconds)
                loaded.succeed()
            }
            if let failure = await local.run(loaded: { loaded.succeed() }) { throw failure }
        } catch {
            state.withLock { $0.local = nil }
            world.log(.error, "records cannot use \(settings.topic): \(error)")
        }
    }
}
