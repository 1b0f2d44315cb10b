internal import ApusNetworking
internal import ApusPrimitives

/// The TLS of the https listeners. A renewed store counts for the connections after it, and one that
/// cannot be used leaves the old one in place.
struct ListenerCertificates: Sendable {
    let context: TLSContext
    private var current: TLSSettings
    /// The last one that was logged.
    private var problem: String?

    init(_ settings: TLSSettings) throws {
        (context, current) = (try TLSContext(settings), settings)
    }

    /// - Parameter read: reads the stores again.
    mutating func reload(log: any LogSink, _ read: () throws -> TLSSettings) {
        do {
            let found = try read()
            if found != current {
                try context.reload(found)
                log(.info, "the https listeners have new certificates")
            }
            (current, problem) = (found, nil)
        } catch {
            if exchange(&problem, with: "\(error)") == "\(error)" { return }
            log(.error, "the https listeners keep their old certificates: \(error)")
        }
    }
}
