package import ApusLogEngine

/// Why this broker cannot serve a replica of its own.
package enum ReplicaProblem: Error, Sendable, CustomStringConvertible {
    /// Its records are, or may be, in a log directory that is not in use: it must not start empty.
    case directoryMissing
    /// Its log could not be opened or made. It is tried again.
    case log(LogError)

    package var description: String {
        switch self {
        case .directoryMissing: "its log directory is missing, or could not be used at the start"
        case .log(let error): "\(error)"
        }
    }
}
