package import ApusNetworking
package import ApusPrimitives
internal import ApusSecurity

/// One end of the TLS connections of a listener.
package struct TLSSide: Equatable, Sendable {
    package let listener: String
    package let isServer: Bool

    package init(listener: String, isServer: Bool) {
        self.listener = listener
        self.isServer = isServer
    }
}

extension BrokerConfiguration {
    /// The node's encrypted listeners, and its encrypted connections to other nodes.
    package var tlsSides: [TLSSide] {
        let own =
            (addresses.listeners + addresses.controllerListeners).map(\.name)
            + [ListenerAddress.metricsName, ListenerAddress.consoleName]
        let sides =
            own.map { TLSSide(listener: $0, isServer: true) }
            + addresses.peerListeners.map { TLSSide(listener: $0.name, isServer: false) }
        return sides.filter { addresses.securityProtocol(of: $0.listener).isEncrypted }
    }
}

extension ConfigurationValues {
    /// Reads the stores of one side. Blocks.
    package func tlsSettings(of side: TLSSide, _ files: any FileSystem) throws
        -> TLSSettings
    {
        var settings = try TLSSettings(isServer: side.isServer, files: files) {
            text($0, of: side.listener)
        }
        settings.clientCertificate =
            switch text("ssl.client.auth", of: side.listener)?.lowercased() {
            case "required": .required
            case "requested": .requested
            default: .none
            }
        if side.isServer, settings.identity == nil {
            throw TLSUnavailable("it has no certificate: set ssl.keystore.location")
        }
        // Else everybody whom some public authority knows would be let in.
        if side.isServer, settings.clientCertificate != .none, settings.trusted == nil {
            throw TLSUnavailable(
                "ssl.client.auth requires a truststore: set ssl.truststore.location"
            )
        }
        return settings
    }
}
