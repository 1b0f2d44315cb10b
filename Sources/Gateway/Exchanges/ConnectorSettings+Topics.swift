internal import ApusConnectData
internal import ApusPrimitives

/// Keeps the callers of SQL and of the records' routes away from the connectors' own topics. It knows those of this
/// gateway's catalog, and those of any catalog with a usual name.
extension ConnectorSettings {
    func requireReadable(_ topic: String) throws(RegistryError) {
        guard isOwn(topic), topic.hasSuffix("-secrets") else { return }
        throw RegistryError(40301, "\(topic) has the secrets of connectors, and is not served.")
    }

    func requireWritable(_ topic: String) throws(RegistryError) {
        guard isOwn(topic) else { return }
        throw RegistryError(40301, "Only the gateways that run connectors change \(topic).")
    }

    private func isOwn(_ topic: String) -> Bool {
        var host = ConnectHost()
        host.catalog = catalog
        return host.isOwnTopic(topic)
    }
}
