package import ApusClient

extension KafkaSettings {
    /// The settings of a client that runs connectors. What the properties set stays.
    package init(forConnectors properties: [String: String]) throws {
        let presets = [
            // They bound how long a killed instance holds up the one that takes over.
            "session.timeout.ms": "10000", "transaction.timeout.ms": "30000",
            // Only the topic limits a record's size.
            "max.request.size": "\(64 << 20)", "buffer.memory": "\(96 << 20)",
        ]
        try self.init(properties: presets.merging(properties) { $1 })
        closeTimeout = .seconds(5)
        consumer.readAheadBytes = min(consumer.readAheadBytes, 8 << 20)
    }
}
