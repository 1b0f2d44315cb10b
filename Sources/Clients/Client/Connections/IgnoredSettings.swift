/// The TLS and SASL settings of Kafka that a client file may have and that change nothing here.
enum IgnoredSettings {
    static let names =
        javaClasses + kerberos + loginTiming + ofBrokers + [engineFactory]

    /// These choose Java's classes and providers.
    private static let javaClasses = [
        "ssl.truststore.type", "ssl.keystore.type", "ssl.protocol", "ssl.provider",
        "ssl.keymanager.algorithm", "ssl.trustmanager.algorithm",
        "ssl.secure.random.implementation", "sasl.client.callback.handler.class",
        "sasl.login.callback.handler.class", "sasl.login.class",
        "sasl.oauthbearer.jwt.retriever.class", "sasl.oauthbearer.jwt.validator.class",
    ]

    /// Kerberos is refused where `sasl.mechanism` asks for it.
    private static let kerberos = [
        "kinit.cmd", "min.time.before.relogin", "principal.to.local.rules", "service.name",
        "ticket.renew.jitter", "ticket.renew.window.factor",
    ].map { "sasl.kerberos.\($0)" }

    private static let loginTiming = [
        "connect.timeout.ms", "read.timeout.ms", "refresh.buffer.seconds",
        "refresh.min.period.seconds", "refresh.window.factor", "refresh.window.jitter",
        "retry.backoff.max.ms", "retry.backoff.ms",
    ].map { "sasl.login.\($0)" }

    /// Kafka's clients ignore these too, so people copy them from a server.properties.
    private static let ofBrokers =
        [
            "ssl.allow.dn.changes", "ssl.allow.san.changes", "ssl.client.auth",
            "ssl.principal.mapping.rules", "sasl.enabled.mechanisms",
            "sasl.mechanism.controller.protocol", "sasl.mechanism.inter.broker.protocol",
            "sasl.server.callback.handler.class", "sasl.server.max.receive.size",
        ]
        + [
            "clock.skew.seconds", "expected.audience", "expected.issuer",
            "jwks.endpoint.refresh.ms", "jwks.endpoint.retry.backoff.max.ms",
            "jwks.endpoint.retry.backoff.ms", "jwks.endpoint.url", "scope.claim.name",
            "sub.claim.name",
        ].map { "sasl.oauthbearer.\($0)" }

    private static let engineFactory = "ssl.engine.factory.class"

    /// Why this value of one of `names` cannot be ignored, or nil.
    static func problem(with value: String, of name: String) -> String? {
        let standard = ["", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]
        // Such a class may trust fewer servers than the settings do.
        guard name == engineFactory, !standard.contains(value) else { return nil }
        return "\(name) is not supported: Java classes cannot be run"
    }
}
