package import ApusPrimitives
internal import CApusTLS
internal import Synchronization

/// What TLS sessions have in common: keys, certificates and rules. Callable from any thread.
package final class TLSContext: Sendable {
    private let current: Mutex<LoadedContext>

    /// - Throws: if OpenSSL 3 is missing or refuses the settings, or if this side's certificate
    ///   is not valid now.
    package init(_ settings: TLSSettings) throws(TLSUnavailable) {
        current = Mutex(try LoadedContext(settings))
    }

    /// Uses other settings for new connections. Open connections go on as they are. Reading keys
    /// takes time, so call it off the loops.
    ///
    /// - Throws: as `init` does. The old settings then stay in use.
    package func reload(_ settings: TLSSettings) throws(TLSUnavailable) {
        let loaded = try LoadedContext(settings)
        current.withLock { current in
            precondition(current.isServer == loaded.isServer, "a context cannot change sides")
            current = loaded
        }
    }

    /// When this side's certificate expires; nil if it shows none.
    package var certificateEnd: Timestamp? { current.withLock { $0 }.certificateEnd }

    /// Begins a session over a connected socket; nil where there is no memory.
    ///
    /// - Parameter host: the server that a client wants to reach.
    func open(_ socket: CInt, host: String) -> TLSSession? {
        current.withLock { $0 }.open(socket, host: host)
    }
}

/// One set of settings, as OpenSSL holds it. OpenSSL keeps it until its last session has ended.
///
/// `@unchecked Sendable`: OpenSSL counts who holds the context, and locks it.
@safe private final class LoadedContext: @unchecked Sendable {
    private let handle: UnsafeMutableRawPointer
    private let checksHost: Bool
    let isServer: Bool

    init(_ settings: TLSSettings) throws(TLSUnavailable) {
        if let problem = unsafe apus_tls_load() {
            throw TLSUnavailable(
                "TLS needs OpenSSL 3: "
                    + (unsafe String(cString: problem)))
        }
        checksHost = settings.checksHost
        isServer = settings.isServer
        unsafe handle = try Self.make(settings)
    }

    deinit { unsafe apus_tls_free_context(handle) }

    var certificateEnd: Timestamp? {
        // The handle lives as long as this object.
        let seconds = unsafe apus_tls_certificate_end(handle)
        return seconds < 0 ? nil : Timestamp(Int64(seconds) * 1000)
    }

    private static func make(
        _ settings: TLSSettings
    ) throws(TLSUnavailable) -> UnsafeMutableRawPointer {
        let identity = try settings.identity.map { store throws(TLSUnavailable) in
            try OpenedStore(keyStore: store, privateKey: settings.privateKey)
        }
        let trusted =
            settings.verifiesPeer ? try settings.trusted.map(OpenedStore.init(trustStore:)) : nil
        var all = unsafe apus_tls_settings()
        unsafe all.is_server = settings.isServer ? 1 : 0
        unsafe all.identity = identity?.handle
        unsafe all.trusted = trusted?.handle
        unsafe all.client_certificate = settings.clientCertificate.rawValue
        unsafe all.oldest_version = settings.versions.lowerBound.rawValue
        unsafe all.newest_version = settings.versions.upperBound.rawValue
        var problem = [CChar](repeating: 0, count: 256)
        // The stores and texts live as long as the call.
        defer { withExtendedLifetime((identity, trusted)) {} }
        let context = unsafe settings.ciphers.withCStringOrNull { ciphers in
            unsafe settings.suites.withCStringOrNull { suites in
                unsafe all.ciphers = ciphers
                unsafe all.suites = suites
                return unsafe apus_tls_make_context(&all, &problem, problem.count)
            }
        }
        if let context = unsafe context { return unsafe context }
        let reason = problem.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        throw TLSUnavailable(String(decoding: reason, as: UTF8.self))
    }

    func open(_ socket: CInt, host: String) -> TLSSession? {
        // An empty host is this machine. To OpenSSL it would mean that no name is checked.
        let name = host.isEmpty ? "localhost" : host
        let session =
            isServer
            ? unsafe apus_tls_accept(handle, socket)
            : unsafe apus_tls_connect(handle, socket, name, checksHost ? 1 : 0)
        return unsafe session.map { unsafe TLSSession($0) }
    }
}
