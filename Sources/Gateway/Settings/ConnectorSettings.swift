internal import ApusConnectData
internal import ApusNetworking
internal import ApusPrimitives

/// The `connect.*` settings.
struct ConnectorSettings: Sendable, Unprintable {
    static let prefix = "connect."
    static let converterNames = ["key", "value", "header"].map { $0 + ".converter" }

    var listeners: [GatewayListener] = []
    var catalog = ConnectHost.defaultCatalog
    /// Nil for the host and the port of the first listener.
    var workerID: String?
    var maximumConnectors = 32
    var confinement = ConnectHost.Confinement()
    /// The converters of connectors that name none, with their settings.
    var converters = ConnectSettings()
    /// The variables with which the process was started.
    var environment: [String: String] = [:]

    var isOn: Bool { !listeners.isEmpty }

    /// Whether it has the secrets of this gateway's connectors, or those of a catalog with a usual name.
    func isSecrets(topic: String) -> Bool {
        topic.exact == (catalog + "-secrets").exact
            || topic.hasPrefix(ConnectHost.defaultCatalog) && topic.hasSuffix("-secrets")
    }

    /// Whether only the gateways that run connectors may write to it.
    func isOwn(topic: String) -> Bool {
        var host = ConnectHost()
        host.catalog = catalog
        return host.isOwnTopic(topic)
    }
}
