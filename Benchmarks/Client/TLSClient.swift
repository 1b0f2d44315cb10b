internal import ApusPrimitives
internal import CApusTLS

/// A client's side of TLS 1.3 over blocking sockets. It trusts one certificate, and never resumes a session.
@safe final class TLSClient {
    /// The only suite that it offers: by TLS's name, and by that of `openssl speed`.
    static let (suite, cipher) = ("TLS_AES_256_GCM_SHA384", "aes-256-gcm")

    private let context: UnsafeMutableRawPointer

    /// - Parameter certificate: in PEM.
    init(trusting certificate: String) throws(BenchmarkFailed) {
        guard unsafe apus_tls_load() == nil, let store = unsafe apus_store_make() else {
            throw BenchmarkFailed("OpenSSL 3 cannot be loaded")
        }
        defer { unsafe apus_store_free(store) }
        // OpenSSL copies what it needs of the certificate and of the suite's name.
        _ = unsafe Array(certificate.utf8).withUnsafeBytes {
            unsafe apus_store_add_certificate(
                store, apus_tls_bytes(data: $0.baseAddress, length: $0.count), 1)
        }
        var settings = unsafe apus_tls_settings()
        unsafe settings.trusted = store
        unsafe settings.oldest_version = 0x0304
        unsafe settings.newest_version = 0x0304
        let made = unsafe Self.suite.withCString { suite in
            unsafe settings.suites = suite
            return unsafe apus_tls_make_context(&settings, nil, 0)
        }
        guard let made = unsafe made else { throw BenchmarkFailed("the certificate is unusable") }
        unsafe context = unsafe made
    }

    deinit { unsafe apus_tls_free_context(context) }

    func open(_ socket: CInt) throws(BenchmarkFailed) -> Session {
        guard let handle = unsafe apus_tls_connect(context, socket, "localhost", 1) else {
            throw BenchmarkFailed("no memory for a TLS session")
        }
        return unsafe Session(handle)
    }

    /// One connection. Its socket has to outlive it.
    @safe final class Session {
        private let handle: UnsafeMutableRawPointer

        fileprivate init(_ handle: UnsafeMutableRawPointer) { unsafe self.handle = unsafe handle }

        deinit { unsafe apus_tls_close(handle) }

        func send(_ bytes: Bytes) throws(BenchmarkFailed) {
            var done = 0
            while done < bytes.count {
                let sent = unsafe bytes.slice(done..<bytes.count).withUnsafeBytes {
                    unsafe apus_tls_write(handle, $0.baseAddress, $0.count)
                }
                guard sent > 0 else { throw BenchmarkFailed("cannot send over TLS") }
                done += sent
            }
        }

        /// Returns how many bytes came: at least one.
        func receive(into memory: UnsafeMutableRawBufferPointer) throws(BenchmarkFailed) -> Int {
            while true {
                let count = unsafe apus_tls_read(handle, memory.baseAddress, memory.count)
                if count > 0 { return count }
                if count != APUS_TLS_GOES_ON { throw BenchmarkFailed("cannot receive over TLS") }
            }
        }
    }
}
