/// Kafka's settings that the server does not act on, so that a server.properties written for Kafka
/// is either served, with a word about what has no effect, or refused with the reason.
enum KnownKeys {
    /// What to do with a name that is not declared.
    enum Answer: Equatable {
        /// Taken, and named in the one warning line about such settings.
        case withoutEffect
        /// Refused: going on would break what the setting promises.
        case refused(String)
    }

    static func answer(to name: String, value: String) -> Answer? {
        for (prefix, reason) in refusedPrefixes where name.hasPrefix(prefix) {
            return .refused(reason)
        }
        if let refusal = refusedUnless[name] {
            let harmless = refusal.harmless == ConfigurationText.trim(value).lowercased()
            return harmless ? .withoutEffect : .refused(refusal.reason)
        }
        if accepted.contains(name) || acceptedPrefixes.contains(where: name.hasPrefix) {
            return .withoutEffect
        }
        return nil
    }

    /// The line for the operator who sets some of them.
    static func warning(about names: [String]) -> String {
        "Kafka settings that have no effect here: \(names.joined(separator: ", "))"
    }

    /// A declaration for one that Kafka changes while a broker runs; nil for any other.
    static func changeable(_ name: String) -> ConfigurationKey? {
        guard changeable.contains(name) || changeablePrefixes.contains(where: name.hasPrefix) else {
            return nil
        }
        let isSecret = [".password", ".keystore.key", ".jaas.config"].contains(
            where: name.hasSuffix)
        return ConfigurationKey(
            name, isSecret ? .password : .string, default: nil, .low, update: .clusterWide,
            effect: .none("it is a Kafka setting"), "A Kafka setting that has no effect here.")
    }

    private static let changeablePrefixes = ["remote.log.manager."]

    private static let changeable: Set<String> = [
        "num.io.threads", "num.replica.fetchers", "metric.reporters",
        "remote.fetch.max.wait.ms", "remote.list.offsets.request.timeout.ms",
        "remote.log.index.file.cache.total.size.bytes", "remote.log.reader.threads",
        "replica.alter.log.dirs.io.max.bytes.per.second",
    ]

    static let refusedPrefixes: [(prefix: String, reason: String)] = [
        (
            "zookeeper.",
            "there is no ZooKeeper here: the cluster's metadata lives in the brokers' own log"
        ),
        (
            "config.providers",
            "config providers are not supported: write the value itself, or use --override"
        ),
    ]

    /// Settings with one value that asks for nothing; any other asks for what is not done.
    static let refusedUnless: [String: (harmless: String, reason: String)] = [
        "create.topic.policy.class.name": ("", "policies in Java classes cannot be enforced"),
        "alter.config.policy.class.name": ("", "policies in Java classes cannot be enforced"),
        "ssl.engine.factory.class": ("", "Java classes cannot be run"),
        "principal.builder.class": (
            "org.apache.kafka.common.security.authenticator.defaultkafkaprincipalbuilder",
            "Java classes cannot be run: see ssl.principal.mapping.rules"
        ),
        "client.quota.callback.class": ("", "quota callbacks in Java classes cannot be run"),
        "remote.log.storage.system.enable": ("false", "tiered storage is not supported"),
        "control.plane.listener.name": ("", "Kafka has it in ZooKeeper mode only"),
    ]

    static let acceptedPrefixes: [String] = [
        "delegation.token.", "password.encoder.", "rlmm.config.",
        "rsm.config.", "remote.log.", "group.coordinator.", "group.share.", "group.streams.",
        "share.coordinator.",
    ]

    static let accepted: Set<String> = [
        "controller.quorum.append.linger.ms",
        "controller.quorum.fetch.max.bytes", "controller.quorum.fetch.snapshot.max.bytes",

        "offsets.commit.timeout.ms",

        "offsets.commit.required.acks",
        "transaction.two.phase.commit.enable",
        "alter.log.dirs.replication.quota.window.num",
        "alter.log.dirs.replication.quota.window.size.seconds", "auto.include.jmx.reporter",
        "broker.id.generation.enable",
        "controlled.shutdown.enable", "controlled.shutdown.max.retries",
        "controlled.shutdown.retry.backoff.ms", "controller.quota.window.num",
        "controller.quota.window.size.seconds", "controller.socket.timeout.ms",
        "delete.records.purgatory.purge.interval.requests", "early.start.listeners",
        "eligible.leader.replicas.enable", "fetch.purgatory.purge.interval.requests",
        "group.consumer.assignor.offload.enable", "group.consumer.regex.refresh.interval.ms",
        "initial.broker.registration.timeout.ms",
        "inter.broker.protocol.version", "kafka.metrics.polling.interval.secs",
        "kafka.metrics.reporters",
        "leader.imbalance.per.broker.percentage", "log.dir.failure.timeout.ms",
        "log.local.retention.bytes", "log.local.retention.ms",
        "log.message.downconversion.enable", "log.message.format.version",
        "log.message.timestamp.difference.max.ms",
        "metric.reporters", "metrics.num.samples",
        "metrics.recording.level", "metrics.sample.window.ms", "num.io.threads",
        "num.replica.alter.log.dirs.threads", "num.replica.fetchers",
        "producer.purgatory.purge.interval.requests", "queued.max.requests", "quota.window.num",
        "quota.window.size.seconds", "remote.fetch.max.wait.ms",
        "remote.list.offsets.request.timeout.ms",
        "replica.alter.log.dirs.io.max.bytes.per.second", "replica.fetch.backoff.ms",
        "replica.fetch.max.bytes", "replica.fetch.min.bytes", "replica.fetch.response.max.bytes",
        "replica.fetch.wait.max.ms",
        "replica.socket.receive.buffer.bytes", "replica.socket.timeout.ms",
        "replication.quota.window.num", "replication.quota.window.size.seconds",
        "request.timeout.ms", "reserved.broker.max.id", "security.providers",
        "server.max.startup.time.ms", "share.fetch.purgatory.purge.interval.requests",
        "socket.connection.setup.timeout.max.ms", "socket.connection.setup.timeout.ms",
        "ssl.allow.dn.changes", "ssl.allow.san.changes",
        "ssl.keymanager.algorithm", "ssl.protocol", "ssl.secure.random.implementation",
        "ssl.trustmanager.algorithm", "telemetry.max.bytes",
        "unclean.leader.election.interval.ms", "unstable.api.versions.enable",
        "unstable.feature.versions.enable",
    ]

    /// For the nearest right name.
    static let suggestions: [String] = accepted.sorted()
}
