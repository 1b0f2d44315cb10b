package import ApusLogEngine
package import ApusObjectStorage

/// Why an archive cannot be read or extended. `"\(error)"` is one sentence.
package enum ArchiveError: Error, Sendable, CustomStringConvertible {
    case store(ObjectStoreError)
    /// An object is not what was written.
    case damaged(key: String, reason: String)
    case log(LogError)
    /// Records that wait for their upload are damaged. They wait for a repair.
    case damagedLog(DamagedPlace)
    /// The log does not continue the archive.
    case diverged(String)
    /// Too much work is waiting.
    case busy

    package var description: String {
        switch self {
        case .store(let error): error.description
        case .damaged(let key, let reason): "the archive's object \(key) is damaged: \(reason)"
        case .log(let error): error.description
        case .damagedLog(let place): "\(place) is damaged, and cannot be archived: \(place.reason)"
        case .diverged(let reason): "the log does not continue its archive: \(reason)"
        case .busy: "too many requests wait for the archive"
        }
    }

    /// Whether an object is missing or damaged, so that trying again is unlikely to help.
    package var isLoss: Bool {
        switch self {
        case .store(let error): error.kind == .missing
        case .damaged: true
        default: false
        }
    }
}

/// Called once, on any thread, possibly before the call returns. It must not block.
package typealias ArchiveCompletion<Success> = @Sendable (Result<Success, ArchiveError>) -> Void

/// Runs a call to a log, whose errors become the archive's.
func usingLog<Success>(_ body: () throws(LogError) -> Success) throws(ArchiveError) -> Success {
    do throws(LogError) { return try body() } catch { throw .log(error) }
}
