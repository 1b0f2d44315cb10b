internal import ApusConnectData
internal import ApusConnectors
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
    /// The first one encrypts the connectors' secrets, and each decrypts them.
    var encryptionKeys: [EncryptionKey] = []
    /// The converters of connectors that name none, with their settings.
    var converters = ConnectSettings()
    /// The variables with which the process was started.
    var environment: [String: String] = [:]

    var isOn: Bool { !listeners.isEmpty }
}
