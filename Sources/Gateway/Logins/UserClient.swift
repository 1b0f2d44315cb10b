internal import ApusClient
internal import ApusSecurity

/// One user's client of the cluster. It connects when it is first used, and closes when the last request and the
/// table of logins have released it.
final class UserClient: Sendable {
    let kafka: Kafka
    /// Nil for the client that serves callers without a login.
    let credential: Credential?
    private let closings: TaskSet

    /// - Parameters:
    ///   - login: the one of the credential that a broker has accepted.
    ///   - own: the gateway's client, which says how to reach the cluster.
    ///   - closings: where the client is closed.
    init(_ credential: Credential?, login: ClientCredentials?, beside own: Kafka, closings: TaskSet)
        throws
    {
        var settings = own.settings
        // Callers give up much sooner than a Kafka client would.
        settings.operationTimeout = settings.requestTimeout / 2
        settings.closeTimeout = .seconds(5)
        (settings.producer.acks, settings.producer.isIdempotent) = (.all, true)
        // Each caller waits for its records. Those of callers at the same time still share batches.
        settings.producer.linger = .zero
        settings.producer.bufferMemory = 16 << 20
        settings.producer.maxBlock = settings.operationTimeout
        settings.producer.deliveryTimeout = settings.requestTimeout
        kafka = try own.client(
            as: login, settings: settings, timeout: settings.operationTimeout)
        self.credential = credential
        self.closings = closings
    }

    deinit { closings.start { [kafka] in try? await kafka.close() } }
}
