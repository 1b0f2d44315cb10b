package import ApusSecurity

extension Kafka {
    /// A client of the same cluster for somebody else, as a gateway needs one for each user. It shares this
    /// client's event loop and TLS settings, so close it first.
    ///
    /// - Parameters:
    ///   - credentials: nil for no login.
    ///   - settings: only those for producing, consuming and closing count.
    ///   - timeout: for each operation with its retries.
    package func client(
        as credentials: ClientCredentials?, settings: KafkaSettings, timeout: Duration
    ) throws -> Kafka {
        var configuration = cluster.configuration
        (configuration.credentials, configuration.tokens) = (credentials, nil)
        configuration.timeoutMilliseconds = max(timeout.milliseconds, 1)
        // Somebody is waiting to hear that a topic does not exist.
        configuration.patienceMilliseconds = min(configuration.patienceMilliseconds, 2000)
        let host: Cluster.Host = (cluster.network, cluster.executor ?? globalConcurrentExecutor)
        return Kafka(
            try Cluster(configuration, world: cluster.world, host: host), settings: settings)
    }

    /// The SASL mechanism of its login, if it has one.
    package var mechanism: String? { cluster.configuration.credentials?.mechanism }
}
