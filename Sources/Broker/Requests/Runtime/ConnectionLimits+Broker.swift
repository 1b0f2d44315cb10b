package import ApusNetworking
package import ApusSettings

extension ConnectionLimits {
    package convenience init(_ configuration: BrokerConfiguration) {
        self.init()
        use(configuration)
    }

    /// Takes over the settings `max.connections*`.
    package func use(_ configuration: BrokerConfiguration) {
        change(
            maximum: configuration.maxConnections,
            maximumPerAddress: configuration.maxConnectionsPerAddress,
            overrides: configuration.maxConnectionsPerAddressOverrides)
        let values = configuration.layers.values
        var listeners: [String: OfListener] = [:]
        for name in configuration.listeners.map(\.name) {
            func own(_ setting: String) -> Int? {
                values.optionalInt64(ListenerSetting.name(setting, of: name)).map { Int($0) }
            }
            listeners[name] = OfListener(
                maximum: own("max.connections"), rate: own("max.connection.creation.rate"))
        }
        change(listeners: listeners)
    }
}
