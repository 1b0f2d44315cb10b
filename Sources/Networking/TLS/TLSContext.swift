internal import ApusPrimitives
internal import CApusPlatform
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
                "TLS needs OpenSSL 3 (Debian: libssl3): "
                    + (unsafe String(cString: problem)))
        }
        checksHost = settings.checksHost
        isServer = settings.isServer
        unsafe handle = try Self.make(settings)
    }

    deinit { unsafe apus_tls_free_context(handle) }

    private static func make(
        _ settings: TLSSettings
    ) throws(TLSUnavailable) -> UnsafeMutableRawPointer {
        let (identity, trusted) = (settings.identity, settings.trusted)
        let contents = [
            identity?.content ?? .empty, settings.privateKey ?? .empty, trusted?.content ?? .empty,
        ]
        // Each text lives as long as the call.
        let texts = [
            identity?.password, trusted?.password, settings.ciphers, settings.suites,
        ].map { text in text.map { Array($0.utf8) + [0] } }
        var problem = [CChar](repeating: 0, count: 256)
        let context = unsafe withPointers(contents, texts) { contents, texts in
            var all = unsafe apus_tls_settings()
            unsafe all.is_server = settings.isServer ? 1 : 0
            unsafe all.identity = contents[0]
            unsafe all.identity_is_pkcs12 = identity?.isPKCS12 == true ? 1 : 0
            unsafe all.key = contents[1]
            unsafe all.password = texts[0]
            unsafe all.trusted = contents[2]
            unsafe all.trusted_is_pkcs12 = trusted?.isPKCS12 == true ? 1 : 0
            unsafe all.trusted_password = texts[1]
            unsafe all.client_certificate = settings.clientCertificate.rawValue
            unsafe all.oldest_version = settings.versions.lowerBound.rawValue
            unsafe all.newest_version = settings.versions.upperBound.rawValue
            unsafe all.ciphers = texts[2]
            unsafe all.suites = texts[3]
            return unsafe apus_tls_make_context(&all, &problem, problem.count)
        }
        if let context = unsafe context { return unsafe context }
        let reason = problem.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }
        throw TLSUnavailable(String(decoding: reason, as: UTF8.self))
    }

    /// Lends the memory of all of them at once.
    private static func withPointers<Result>(
        _ contents: [Bytes], _ texts: [[UInt8]?],
        _ body: ([apus_tls_bytes], [UnsafePointer<CChar>?]) -> Result
    ) -> Result {
        func lendTexts(
            _ rest: ArraySlice<[UInt8]?>, _ lent: [UnsafePointer<CChar>?],
            _ memory: [apus_tls_bytes]
        ) -> Result {
            guard let next = rest.first else { return unsafe body(memory, lent) }
            guard let text = next else {
                return unsafe lendTexts(rest.dropFirst(), lent + [nil], memory)
            }
            return unsafe text.withUnsafeBufferPointer { buffer in
                unsafe buffer.withMemoryRebound(to: CChar.self) { text in
                    unsafe lendTexts(rest.dropFirst(), lent + [text.baseAddress], memory)
                }
            }
        }
        func lendContents(_ rest: ArraySlice<Bytes>, _ lent: [apus_tls_bytes]) -> Result {
            guard let next = rest.first else { return unsafe lendTexts(texts[...], [], lent) }
            return unsafe next.withUnsafeBytes { memory in
                unsafe lendContents(
                    rest.dropFirst(),
                    lent + [apus_tls_bytes(data: memory.baseAddress, length: memory.count)])
            }
        }
        return unsafe lendContents(contents[...], [])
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
