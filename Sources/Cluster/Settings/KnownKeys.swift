internal import ApusPrimitives

/// Kafka's settings that the server does not act on, so that a server.properties written for Kafka
/// is either served, with a word about what has no effect, or refused with the reason.
package enum KnownKeys {
    /// What to do with a name that is not declared.
    package enum Answer: Equatable {
        /// Taken, and named in the one warning line about such settings.
        case withoutEffect
        /// Refused: going on would break what the setting promises.
        case refused(String)
    }

    package static func answer(to name: String, value: String) -> Answer? {
        guard let setting = ListenerSetting(name) else { return answer(toGeneral: name, value) }
        if accessNames.contains(setting.general) {
            return .refused("access control is the same on all listeners: set \(setting.general)")
        }
        return answer(toGeneral: setting.general, value) ?? .withoutEffect
    }

    /// Whether Kafka has a setting of this name, without a listener's prefix, that is not declared.
    static func isKnown(_ name: String) -> Bool { answer(toGeneral: name, "") != nil }

    private static func answer(toGeneral name: String, _ value: String) -> Answer? {
        if let refusal = refusedUnless[name] {
            let value = ConfigurationText.trim(value).lowercased()
            let isHarmless = value.isEmpty || refusal.harmless.contains { $0.lowercased() == value }
            return isHarmless ? .withoutEffect : .refused(refusal.reason)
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

    /// A declaration for one that Kafka changes while a broker runs, which includes every setting for
    /// one listener; nil for any other.
    package static func changeable(_ name: String) -> ConfigurationKey? {
        guard ConfigurationKey.broker(name) == nil,
            changeable.contains(name) || changeablePrefixes.contains(where: name.hasPrefix)
                || ListenerSetting(name) != nil,
            answer(to: name, value: "") == .withoutEffect
        else { return nil }
        return ConfigurationKey(
            name, isSecret(name) ? .password : .string, default: nil, .low, update: .clusterWide,
            effect: .none("it is a Kafka setting"), "A Kafka setting that has no effect here.")
    }

    /// Whether the value of a setting that is not declared must not be shown. Those of plug-ins may
    /// be anything.
    package static func isSecret(_ name: String) -> Bool {
        [".password", ".passphrase", ".secret", ".key", ".jaas.config"]
            .contains(where: name.hasSuffix)
            || ["rlmm.config.", "rsm.config.", "config.providers.", "confluent."].contains {
                name.contains($0)
            }
    }

    private static let changeablePrefixes = [
        "log.remote.copy.lag.", "remote.log.manager.", "sasl.kerberos.", "sasl.login.refresh.",
    ]

    private static let changeable: Set<String> = [
        "follower.fetch.last.tiered.offset.enable", "group.coordinator.cached.buffer.max.bytes",
        "num.io.threads", "metric.reporters", "principal.builder.class",
        "remote.fetch.max.wait.ms", "remote.list.offsets.request.timeout.ms",
        "remote.log.index.file.cache.total.size.bytes", "remote.log.reader.threads",
        "share.coordinator.cached.buffer.max.bytes", "ssl.engine.factory.class",
        "ssl.keymanager.algorithm", "ssl.protocol", "ssl.provider",
        "ssl.secure.random.implementation", "ssl.trustmanager.algorithm",
    ]

    /// Ignoring these for one listener would leave it open while its operator thinks it closed.
    static let accessNames = ["allow.everyone.if.no.acl.found", "authorizer.class.name"]

    /// Settings that ask for something that is not done, unless they are empty or have a harmless value.
    static let refusedUnless: [String: (harmless: [String], reason: String)] = [
        "create.topic.policy.class.name": ([], "policies in Java classes cannot be enforced"),
        "alter.config.policy.class.name": ([], "policies in Java classes cannot be enforced"),
        "ssl.engine.factory.class": (
            ["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"],
            "Java classes cannot be run"
        ),
        "principal.builder.class": (
            ["org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"],
            "Java classes cannot be run: see ssl.principal.mapping.rules"
        ),
        "sasl.oauthbearer.jwt.validator.class": (
            [
                "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
                "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
            ], "checks of tokens in Java classes cannot be enforced"
        ),
        "client.quota.callback.class": ([], "quota callbacks in Java classes cannot be run"),
        "remote.log.storage.system.enable": (
            ["false"], "tiered storage takes no Java plugin here: set remote.storage.url instead"
        ),
        "control.plane.listener.name": ([], "it needs zookeeper.connect"),
    ]

    static let acceptedPrefixes: [String] = [
        "config.providers.", "confluent.", "delegation.token.", "log4j.", "password.encoder.",
        "rlmm.config.",
        "rsm.config.", "remote.log.", "group.coordinator.", "group.share.", "group.streams.",
        "share.coordinator.", "zookeeper.",
    ]

    package static let accepted: Set<String> = [
        "add.partitions.to.txn.retry.backoff.max.ms", "add.partitions.to.txn.retry.backoff.ms",
        "alter.log.dirs.replication.quota.window.num",
        "alter.log.dirs.replication.quota.window.size.seconds", "auto.include.jmx.reporter",
        "broker.id.generation.enable", "config.providers", "controlled.shutdown.enable",
        "controlled.shutdown.max.retries", "controlled.shutdown.retry.backoff.ms",
        "controller.performance.always.log.threshold.ms", "controller.performance.sample.period.ms",
        "controller.quorum.append.linger.ms", "controller.quorum.fetch.max.bytes",
        "controller.quorum.fetch.snapshot.max.bytes", "controller.quota.window.num",
        "controller.quota.window.size.seconds", "controller.socket.timeout.ms",
        "delete.records.purgatory.purge.interval.requests", "early.start.listeners",
        "eligible.leader.replicas.enable", "fetch.purgatory.purge.interval.requests",
        "follower.fetch.last.tiered.offset.enable", "group.consumer.assignor.offload.enable",
        "group.consumer.regex.refresh.interval.ms", "initial.broker.registration.timeout.ms",
        "inter.broker.protocol.version", "internal.metadata.delete.delay.millis",
        "internal.metadata.max.batch.size.in.bytes", "kafka.metrics.polling.interval.secs",
        "kafka.metrics.reporters", "leader.imbalance.per.broker.percentage",
        "log.dir.failure.timeout.ms", "log.remote.copy.lag.bytes", "log.remote.copy.lag.ms",
        "log.message.downconversion.enable", "log.message.format.version",
        "log.message.timestamp.difference.max.ms", "metric.reporters", "metrics.num.samples",
        "metrics.recording.level", "metrics.sample.window.ms", "num.io.threads",
        "num.replica.alter.log.dirs.threads",
        "offsets.commit.required.acks", "offsets.commit.timeout.ms",
        "producer.purgatory.purge.interval.requests", "queued.max.requests", "quota.window.num",
        "quota.window.size.seconds", "remote.fetch.max.wait.ms",
        "remote.list.offsets.request.timeout.ms",
        "replica.fetch.backoff.ms", "replica.fetch.max.bytes", "replica.fetch.min.bytes",
        "replica.fetch.response.max.bytes", "replica.fetch.wait.max.ms",
        "replica.socket.receive.buffer.bytes", "replica.socket.timeout.ms",
        "replication.quota.window.num", "replication.quota.window.size.seconds",
        "request.timeout.ms", "sasl.client.callback.handler.class",
        "sasl.kerberos.kinit.cmd", "sasl.kerberos.min.time.before.relogin",
        "sasl.kerberos.principal.to.local.rules", "sasl.kerberos.service.name",
        "sasl.kerberos.ticket.renew.jitter", "sasl.kerberos.ticket.renew.window.factor",
        "sasl.login.callback.handler.class", "sasl.login.class", "sasl.login.connect.timeout.ms",
        "sasl.login.read.timeout.ms", "sasl.login.refresh.buffer.seconds",
        "sasl.login.refresh.min.period.seconds", "sasl.login.refresh.window.factor",
        "sasl.login.refresh.window.jitter", "sasl.login.retry.backoff.max.ms",
        "sasl.login.retry.backoff.ms", "sasl.oauthbearer.assertion.algorithm",
        "sasl.oauthbearer.allow.unverified.audience", "sasl.oauthbearer.allow.unverified.issuer",
        "sasl.oauthbearer.assertion.claim.aud", "sasl.oauthbearer.assertion.claim.exp.seconds",
        "sasl.oauthbearer.assertion.claim.iss", "sasl.oauthbearer.assertion.claim.jti.include",
        "sasl.oauthbearer.assertion.claim.nbf.seconds", "sasl.oauthbearer.assertion.claim.sub",
        "sasl.oauthbearer.assertion.file", "sasl.oauthbearer.assertion.private.key.file",
        "sasl.oauthbearer.assertion.private.key.passphrase",
        "sasl.oauthbearer.assertion.template.file",
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
        "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", "sasl.oauthbearer.jwt.retriever.class",
        "sasl.oauthbearer.scope.claim.name", "security.providers",
        "server.max.startup.time.ms", "share.fetch.purgatory.purge.interval.requests",
        "socket.connection.setup.timeout.max.ms", "socket.connection.setup.timeout.ms",
        "ssl.allow.dn.changes", "ssl.allow.san.changes", "ssl.keymanager.algorithm", "ssl.protocol",
        "ssl.provider", "ssl.secure.random.implementation", "ssl.trustmanager.algorithm",
        "telemetry.max.bytes", "transaction.two.phase.commit.enable",
        "unclean.leader.election.interval.ms", "unstable.api.versions.enable",
        "unstable.feature.versions.enable",
        // Of Kafka with ZooKeeper. `ZooKeeperEra` acts on the first four.
        "advertised.host.name", "advertised.port", "host.name", "port",
        "controller.message.queue.size", "log.cleanup.interval.mins", "quota.consumer.default",
        "quota.producer.default", "replica.lag.max.messages",
    ]

    /// For the nearest right name.
    static let suggestions: [String] = (accepted + Array(refusedUnless.keys)).sorted()
}
