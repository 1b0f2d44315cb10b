package import ApusNetworking
package import ApusPrimitives
internal import ApusSettings

/// The TLS of a node's listeners, and of its connections to other nodes. It follows the stores that the settings
/// name: a new certificate counts for the connections after it. One that cannot be used leaves the old one in place.
package final class Certificates: Sendable {
    private final class Loaded: Sendable {
        let side: TLSSide
        let context: TLSContext
        /// The settings in use, and why later ones were refused.
        let last: Guarded<(settings: TLSSettings, problem: String?)>

        init(_ side: TLSSide, _ settings: TLSSettings) throws {
            self.side = side
            context = try TLSContext(settings)
            last = Guarded((settings, nil))
        }
    }

    private let all: [Loaded]
    private let world: World

    init(_ sides: [TLSSide], _ values: ConfigurationValues, _ world: World)
        throws(SecuritySetupError)
    {
        self.world = world
        all = try sides.map { (side) throws(SecuritySetupError) in
            do { return try Loaded(side, values.tlsSettings(of: side, world.files)) } catch {
                throw SecuritySetupError("TLS of listener \(side.listener): \(error)")
            }
        }
    }

    package var isEmpty: Bool { all.isEmpty }

    /// nil where the listener speaks plain text.
    package func context(of listener: String, isServer: Bool) -> TLSContext? {
        all.first { $0.side == TLSSide(listener: listener, isServer: isServer) }?.context
    }

    /// For each listener, the earliest expiry of a certificate that this node shows as server or as client.
    package var ends: [(listener: String, end: Timestamp)] {
        var found: [(listener: String, end: Timestamp)] = []
        for loaded in all {
            guard let end = loaded.context.certificateEnd else { continue }
            if let known = found.firstIndex(where: { $0.listener == loaded.side.listener }) {
                found[known].end = min(found[known].end, end)
            } else {
                found.append((loaded.side.listener, end))
            }
        }
        return found
    }

    /// Reads the stores again, and takes over those that have changed. Blocks.
    func reload(_ values: ConfigurationValues) {
        for loaded in all {
            let name =
                "TLS \(loaded.side.isServer ? "of listener" : "to other nodes' listener") \(loaded.side.listener)"
            var last = loaded.last.withLock { $0 }
            do {
                let settings = try values.tlsSettings(of: loaded.side, world.files)
                if settings != last.settings {
                    try loaded.context.reload(settings)
                    world.log(.info, "\(name) has new certificates")
                }
                last = (settings, nil)
            } catch {
                if last.problem != "\(error)" {
                    world.log(.error, "\(name) keeps its old certificates: \(error)")
                }
                last.problem = "\(error)"
            }
            loaded.last.withLock { [last] in $0 = last }
        }
    }
}
