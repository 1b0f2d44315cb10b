internal import ApusCoordination
internal import ApusNetworking
internal import LogCore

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
    init(_ error: MetadataLogError) {
        switch error {
        case .read, .batch, .control, .compression, .record, .replay, .beginningLost, .endLost:
            self = .unusableMetadata("\(error)")
        default: self = .metadata("\(error)")
        }
    }
    init(_ error: NetworkError) { self = .network("\(error)") }
}
