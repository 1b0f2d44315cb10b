internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// Calls the registry at `schema.registry.url`. If that cannot be used, and is a gateway on this
/// gateway's own topic, reads and writes the topic instead. Callable from any thread.
///
/// - While that gateway works, it is asked, because its rules for new schemas may differ.
/// - While it is down, the topic is used if its latest response named the topic.
/// - Once it has refused this gateway and named the topic, the topic is used until the stop.
///
/// The proof is the topic's id, because separate clusters often share a cluster id from an example.
final class NamedRegistry: RecordSchemas {
    /// Has the id of a registry's topic, in its responses to callers without a login too.
    static let topicHeader = "Apus-Schemas-Topic-Id"
    /// Its value until the registry has found its topic.
    static let unknownTopic = "unknown"

    private struct State {
        /// The latest response of the registry named this gateway's topic.
        var isShared = false
        var isDown = false
        var isRefused = false
        /// The comparison after a refusal that is under way or has just ended. Requests share it.
        var comparison: Promise<Void>?
        /// Set once the topic is needed. It may still be loading.
        var local: Registry?
        /// Finished when `local` has loaded or failed, or requests have waited long enough.
        var loading: Promise<Void>?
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

    /// Keeps comparing the topics, so that the answer is known when the registry goes down. Returns when
    /// it is cancelled, or when the answer can no longer matter.
    func watch() async {
        while !Task.isCancelled, !state.withLock({ $0.isRefused }) {
            if await compareTopics() == false { return }
            await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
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
        if state.withLock({ $0.isShared && ($0.isRefused || $0.isDown) }),
            let local = try await localRegistry(), local.known != nil
        {
            return try await question(local)
        }
        do {
            return try await question(remote)
        } catch let error as SchemaRegistryError {
            if mayLackSettings(error) { try await compareAfterRefusal() }
            let isOutage = error.kind == .unavailable
            guard isOutage || error.kind == .denied,
                state.withLock({ $0.isShared && ($0.isRefused || isOutage) }),
                let local = try await localRegistry()
            else { throw error }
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

    private func compareAfterRefusal() async throws {
        let fresh = Promise<Void>()
        let comparison = state.withLock { state in
            state.comparison = state.comparison ?? fresh
            return state.comparison
        }
        if comparison === fresh {
            let task = tasks.start { [self] in
                if await compareTopics() == true {
                    state.withLock { $0.isRefused = true }
                    return fresh.succeed()
                }
                fresh.succeed()
                await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
                state.withLock { $0.comparison = nil }
            }
            if task == nil { fresh.succeed() }
        }
        try await comparison?.value
    }

    /// Notes and returns the result of `sharesTopic`.
    private func compareTopics() async -> Bool? {
        let result = await sharesTopic()
        let old = state.withLock { state in
            defer { (state.isShared, state.isDown) = (result ?? state.isShared, result == nil) }
            return state
        }
        if result == true, !old.isShared {
            world.log(
                .info,
                "schema.registry.url is a gateway on \(settings.topic), so records use that topic "
                    + "if the gateway is down or refuses this one")
        } else if result == nil, old.isShared, !old.isDown, !Task.isCancelled {
            world.log(
                .warn,
                "schema.registry.url or the cluster does not respond, so records use "
                    + "\(settings.topic) meanwhile")
        }
        return result
    }

    /// nil while the registry or the cluster does not respond.
    private func sharesTopic() async -> Bool? {
        for trust in [[:]] + spareTrustStores {
            var probe = settings
            for (key, value) in trust { probe.remoteRegistry["schema.registry.\(key)"] = value }
            let registry = trust.isEmpty ? remote : try? RemoteRegistry(probe)
            guard let id = await registry?.header(Self.topicHeader) else { continue }
            if id == Self.unknownTopic { return nil }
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

    /// Begins to follow the topic at the first call. Returns nil if that has failed.
    private func localRegistry() async throws -> Registry? {
        if let own { return own }
        let fresh = Promise<Void>()
        let loading = state.withLock { state in
            state.loading = state.loading ?? fresh
            return state.loading
        }
        if loading === fresh, tasks.start({ [self] in await followTopic(loaded: fresh) }) == nil {
            fresh.succeed()
        }
        try await loading?.value
        return state.withLock { $0.local }
    }

    private func followTopic(loaded: Promise<Void>) async {
        defer { loaded.succeed() }
        do {
            let local = try Registry(settings, world: world)
            state.withLock { $0.local = local }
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
