package import ApusCoordination
internal import ApusLogEngine
internal import ApusMetrics
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRequests
internal import ApusSettings

/// Why a broker did not start: a sentence for standard error.
package enum StartError: Error, Sendable, CustomStringConvertible {
    case meta(String)
    case log(String)
    case metadata(String)
    case network(String)
    /// The process ended on the way.
    case cutShort

    package var description: String {
        switch self {
        case .meta(let text), .log(let text), .metadata(let text), .network(let text): text
        case .cutShort: "startup was interrupted"
        }
    }

    init(_ error: MetaPropertiesError) { self = .meta("\(error)") }
    init(_ error: LogError) { self = .log("\(error)") }
    package init(_ error: MetadataLogError) { self = .metadata(error.withAdvice) }
    init(_ error: NetworkError) { self = .network("\(error)") }
}

extension NodeSecurity {
    /// Reads certificates and keys for a node that is starting.
    static func load(
        _ configuration: BrokerConfiguration, _ world: World, _ network: any Network,
        memory: MemoryShares? = nil
    ) throws(StartError) -> NodeSecurity {
        do { return try NodeSecurity(configuration, world, network, memory: memory) } catch {
            throw .network(error.description)
        }
    }
}

extension MetricsService {
    /// Opens the metrics listener of a node that is starting, if it has one.
    static func open(
        _ configuration: BrokerConfiguration, world: World, network: any Network,
        security: NodeSecurity
    ) throws(StartError) -> MetricsService? {
        do {
            return try Self(configuration, world: world, network: network, security: security)
        } catch {
            throw StartError(error)
        }
    }
}
