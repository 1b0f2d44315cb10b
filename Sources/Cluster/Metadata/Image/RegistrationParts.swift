package import ApusWireProtocol

// The registration requests and records of brokers and controllers repeat two structures under names of their own.

package protocol RegisteredListener: WireMessage {
    var name: String { get set }
    var host: String { get set }
    var port: UInt16 { get set }
    var securityProtocol: Int16 { get set }
}

package protocol RegisteredFeature: WireMessage {
    var name: String { get set }
    var minSupportedVersion: Int16 { get set }
    var maxSupportedVersion: Int16 { get set }
}

extension BrokerRegistrationRequest.Listener: RegisteredListener {}
extension BrokerRegistrationRequest.Feature: RegisteredFeature {}
extension ControllerRegistrationRequest.Listener: RegisteredListener {}
extension ControllerRegistrationRequest.Feature: RegisteredFeature {}
extension RegisterBrokerRecord.BrokerEndpoint: RegisteredListener {}
extension RegisterBrokerRecord.BrokerFeature: RegisteredFeature {}
extension RegisterControllerRecord.ControllerEndpoint: RegisteredListener {}
extension RegisterControllerRecord.ControllerFeature: RegisteredFeature {}

extension RegisteredListener {
    package init(_ endpoint: NodeEndpoint) {
        self.init()
        (name, host) = (endpoint.name, endpoint.host)
        (port, securityProtocol) = (endpoint.port, endpoint.securityProtocol)
    }

    package var endpoint: NodeEndpoint {
        NodeEndpoint(name: name, host: host, port: port, securityProtocol: securityProtocol)
    }
}

extension RegisteredFeature {
    package init(_ range: FeatureRange) {
        self.init()
        name = range.name
        (minSupportedVersion, maxSupportedVersion) = (range.minimum, range.maximum)
    }

    package var range: FeatureRange {
        FeatureRange(name: name, minimum: minSupportedVersion, maximum: maxSupportedVersion)
    }
}
