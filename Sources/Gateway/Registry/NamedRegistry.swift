internal import ApusClient
internal import ApusPrimitives
internal import ApusSchemaClient
internal import ApusSchemas

/// Calls the registry at `schema.registry.url`. If that cannot be used, and is a gateway on this
/// gateway's own topic, reads and writes the topic instead. Callable from any thread.
///
/// - While that gateway works, it is asked, because its rules for new schemas may differ.
/// - While it is down, the topic is used.
/// - Once it has refused this gateway, or has a certificate that needs a spare trust store, it is not
///   asked again.
/// - The topic is used only while the latest response of that gateway names it.
///
/// The proof is the topic's id, because separate clusters often share a cluster id from an example.
///
/// Without that proof records fail, because an id from another topic means another schema to their
/// readers. Only `schema.registry.required=false` assumes that a registry which has never named a topic
/// shares this one, and not if:
///
/// - there is a login or TLS setting for it;
/// - the topic does not exist;
/// - the highest id that the registry has returned means something else in the topic.
final class NamedRegistry: RecordSchemas {
    /// Has the id of a registry's topic, in its responses to callers without a login too.
    static let topicHeader = "Apus-Schemas-Topic-Id"
    /// Its value until the registry has found its topic.
    static let unknownTopic = "unknown"

    private struct State {
        /// The `topicHeader` of the registry's latest response.
        var namedID: String?
        /// The last such id that proved to be that of this gateway's topic.
        var provenID: String?
        var sharedID: String? { namedID == provenID ? provenID : nil }
        var wasShared: Bool { provenID != nil }
        /// Cleared for good when the registry names a topic, or has an id with another meaning.
        var mayAssume = true
        /// The schema with the highest id that the registry has returned, and a subject of its context.
        var sample: (schema: RegisteredSchema, subject: String?)?
        /// Whether the latest request used the topic without proof.
        var isAssuming = false
        var isDown = false
        var isRefused = false
        /// Has the spare trust store with which the registry responded, if it needs one.
        var probe: RemoteRegistry?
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

    /// Compares the topics until it is cancelled, so that the answer is known when the registry goes down.
    /// A registry that has only ever had another topic, or none, is asked seldom, unless records fall
    /// back: each of them waits for the registry until this loop finds it down.
    func watch() async {
        var pauses = 0
        while !Task.isCancelled {
            if pauses == 0 || state.withLock({ $0.wasShared || $0.isAssuming && $0.mayAssume }) {
                pauses = await compareTopics() == false ? 20 : 1
            }
            await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
            pauses -= 1
        }
    }

    func schema(id: Int32, subject: String?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        try await ask(about: subject) {
            try await $0.schema(id: id, subject: subject, rights: rights)
        }
    }

    func schema(subject: String, version: Int32?, rights: (any SubjectRights)?) async throws
        -> RegisteredSchema
    {
        try await ask(about: subject) {
            try await $0.schema(subject: subject, version: version, rights: rights)
        }
    }

    func register(_ text: String, type: SchemaType, subject: String, rights: (any SubjectRights)?)
        async throws -> RegisteredSchema
    {
        try await ask(about: subject) {
            try await $0.register(text, type: type, subject: subject, rights: rights)
        }
    }

    private func ask(
        about subject: String?, _ question: (any RecordSchemas) async throws -> RegisteredSchema
    ) async throws
        -> RegisteredSchema
    {
        if state.withLock({ $0.isRefused || $0.isDown || $0.probe != nil }),
            let local = try await provenRegistry(), local.known != nil
        {
            return try await question(local)
        }
        if state.withLock({ $0.isAssuming && $0.isDown }), let local = try await assumedRegistry() {
            return try await question(local)
        }
        do {
            let found = try await question(remote)
            state.withLock { state in
                // A schema without a subject may have come from the client's cache.
                if found.subject != nil { state.isAssuming = false }
                if found.id >= state.sample?.schema.id ?? 0 { state.sample = (found, subject) }
            }
            return found
        } catch let error as SchemaRegistryError where [.denied, .unavailable].contains(error.kind)
        {
            if mayLackSettings(error) { try await compareAgain() }
            if let local = try await provenRegistry() {
                if error.kind == .denied { state.withLock { $0.isRefused = true } }
                return try await question(local)
            }
            guard let local = try await assumedRegistry() else { throw error }
            if !state.withLock({ exchange(&$0.isAssuming, with: true) }) {
                log(
                    .warn,
                    "cannot be used (\(error)), so records take their ids from \(settings.topic). If "
                        + "that registry has another cluster or topic, its readers will misread "
                        + "them: remove schema.registry.required=false")
            }
            return try await question(local)
        }
    }

    /// A registry on this gateway's topic, unless there is a sign that the named one has another.
    private func assumedRegistry() async throws -> Registry? {
        guard !settings.requiresRemoteRegistry, settings.remoteRegistry.count == 1,
            state.withLock({ $0.mayAssume })
        else { return nil }
        var id = (own ?? state.withLock { $0.local })?.log.topicID
        if id == nil { id = try? await kafka.admin.describeTopic(settings.topic).id }
        guard let id, let local = try await registry(on: id) else { return nil }
        if let (sample, subject) = state.withLock({ $0.sample }) {
            guard let stored = try? await local.schema(id: sample.id, subject: subject, rights: nil)
            else { return nil }
            if stored.schema.normalized != sample.schema.normalized {
                state.withLock { $0.mayAssume = false }
            }
        }
        return state.withLock { $0.mayAssume } ? local : nil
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

    /// The watch's last comparison may be a minute old.
    private func compareAgain() async throws {
        let fresh = Promise<Void>()
        let comparison = state.withLock { state in
            state.comparison = state.comparison ?? fresh
            return state.comparison
        }
        if comparison === fresh {
            let task = tasks.start { [self] in
                _ = await compareTopics()
                fresh.succeed()
                await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
                state.withLock { $0.comparison = nil }
            }
            if task == nil { fresh.succeed() }
        }
        try await comparison?.value
    }

    /// Notes and returns whether the registry names this gateway's topic. Returns nil if that is not known.
    private func compareTopics() async -> Bool? {
        let old = state.withLock { $0 }
        guard let id = await namedTopic() else {
            state.withLock { $0.isDown = true }
            if old.sharedID != nil, !old.isDown, !Task.isCancelled {
                log(.warn, "does not respond, so records use \(settings.topic) meanwhile")
            }
            return nil
        }
        state.withLock { state in
            (state.namedID, state.isDown) = (id, false)
            if !id.isEmpty, id != Self.unknownTopic { state.mayAssume = false }
        }
        if old.sharedID != nil, old.sharedID != id {
            log(.info, "no longer names the topic that it did, so records do not use that")
        }
        let isShared = await isOwnTopic(id)
        guard isShared == true else { return isShared }
        state.withLock { $0.provenID = id }
        if old.sharedID != id {
            log(
                .info,
                "is a gateway on \(settings.topic), so records use that topic if the gateway is "
                    + "down or refuses this one")
        }
        return true
    }

    private func log(_ level: LogLevel, _ text: String) {
        world.log(level, "schema.registry.url \(text)")
    }

    /// The registry's `topicHeader`: empty if it sends none, and nil if it does not respond.
    private func namedTopic() async -> String? {
        if let id = await state.withLock({ $0.probe })?.header(Self.topicHeader) { return id }
        if let id = await remote.header(Self.topicHeader) {
            // A renewed certificate may need no spare trust store.
            state.withLock { $0.probe = nil }
            return id
        }
        // Once one of these clients has reached it, silence is an outage.
        if state.withLock({ $0.wasShared }) { return nil }
        for trust in spareTrustStores {
            var trusting = settings
            for (key, value) in trust { trusting.remoteRegistry["schema.registry.\(key)"] = value }
            guard let probe = try? RemoteRegistry(trusting),
                let id = await probe.header(Self.topicHeader)
            else { continue }
            // The registry may only just have come up.
            if await remote.header(Self.topicHeader) == nil { state.withLock { $0.probe = probe } }
            return id
        }
        return nil
    }

    /// nil while the registry or the cluster cannot tell.
    private func isOwnTopic(_ id: String) async -> Bool? {
        if id.isEmpty { return false }
        if id == Self.unknownTopic { return nil }
        do {
            return try await kafka.admin.describeTopic(settings.topic).id == id
        } catch {
            let kind = (error as? KafkaError)?.kind
            return kind == .unknownTopic || kind == .authorizationFailed ? false : nil
        }
    }

    /// A registry on the topic that the named one has named, or nil.
    private func provenRegistry() async throws -> Registry? {
        guard let id = state.withLock({ $0.sharedID }) else { return nil }
        return try await registry(on: id)
    }

    /// A registry on this gateway's topic, if that has this id. The first call begins to follow it.
    private func registry(on id: String) async throws -> Registry? {
        if own == nil {
            let fresh = Promise<Void>()
            let loading = state.withLock { state in
                state.loading = state.loading ?? fresh
                return state.loading
            }
            if loading === fresh {
                let task = tasks.start { [self] in await follow(id, loaded: fresh) }
                if task == nil { fresh.succeed() }
            }
            try await loading?.value
        }
        let local = own ?? state.withLock { $0.local }
        return local?.log.topicID == id ? local : nil
    }

    /// If it fails, a later request starts it again.
    private func follow(_ id: String, loaded: Promise<Void>) async {
        tasks.start { [self] in
            await kafka.cluster.pause(milliseconds: settings.writeMilliseconds)
            loaded.succeed()
        }
        do {
            // A new registry would create a topic that has been deleted.
            if await isOwnTopic(id) == true {
                let local = try Registry(settings, world: world)
                state.withLock { $0.local = local }
                if let failure = await local.run(loaded: { loaded.succeed() }) { throw failure }
            }
        } catch {
            state.withLock { $0.local = nil }
            world.log(.error, "records cannot use \(settings.topic): \(error)")
        }
        loaded.succeed()
        await kafka.cluster.pause(milliseconds: settings.watchMilliseconds)
        state.withLock { $0.loading = nil }
    }
}
