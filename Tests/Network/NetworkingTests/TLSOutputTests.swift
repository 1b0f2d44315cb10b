import ApusPrimitives
import CApusTLS
import Glibc
import Testing

@testable import ApusNetworking

/// Both sides run on the test's thread, so the counts do not depend on timing.
@Suite("How TLS records reach the socket") struct TLSOutputTests {
    /// Two established sessions over a pair of non-blocking sockets.
    @safe private final class Sessions {
        let sockets: [CInt]
        private let server: UnsafeMutableRawPointer
        private let client: UnsafeMutableRawPointer
        /// Owns `server`.
        var serverSession: TLSSession?

        static func socketPair(_ kind: __socket_type) throws -> [CInt] {
            var sockets: [CInt] = [-1, -1]
            let type = CInt(kind.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
            let result = unsafe socketpair(AF_UNIX, type, 0, &sockets)
            try #require(result == 0)
            return sockets
        }

        private struct Unavailable: Error {}

        private static func open(
            _ socket: CInt, isServer: Bool, version: Int32
        ) throws -> UnsafeMutableRawPointer {
            let pem = try TLSPair.certificate(isServer ? "server.pem" : "ca.pem")
            guard unsafe apus_tls_load() == nil, let store = unsafe apus_store_make() else {
                throw Unavailable()
            }
            defer { unsafe apus_store_free(store) }
            unsafe pem.withUnsafeBytes {
                let bytes = unsafe apus_tls_bytes(data: $0.baseAddress, length: $0.count)
                _ = unsafe apus_store_add_certificate(store, bytes, 1)
                if isServer { _ = unsafe apus_store_add_key(store, bytes, 1, nil) }
            }
            var settings = unsafe apus_tls_settings()
            unsafe settings.is_server = isServer ? 1 : 0
            unsafe settings.identity = isServer ? store : nil
            unsafe settings.trusted = store
            unsafe settings.oldest_version = version
            unsafe settings.newest_version = version
            guard let context = unsafe apus_tls_make_context(&settings, nil, 0) else {
                throw Unavailable()
            }
            defer { unsafe apus_tls_free_context(context) }
            let session =
                isServer
                ? unsafe apus_tls_accept(context, socket)
                : unsafe apus_tls_connect(context, socket, "localhost", 1)
            guard let session = unsafe session else { throw Unavailable() }
            return unsafe session
        }

        init(version: Int32 = 0x0304) throws {
            let sockets = try Self.socketPair(SOCK_STREAM)
            self.sockets = sockets
            unsafe server = try Self.open(sockets[0], isServer: true, version: version)
            unsafe client = try Self.open(sockets[1], isServer: false, version: version)
            serverSession = unsafe TLSSession(server)
            var byte: UInt8 = 0
            for _ in 0..<8 {
                _ = unsafe apus_tls_read(client, &byte, 1)
                _ = unsafe apus_tls_read(server, &byte, 1)
            }
        }

        deinit {
            serverSession = nil
            unsafe apus_tls_close(client)
            for socket in sockets { close(socket) }
        }

        var heldBytes: Int { unsafe apus_tls_held_bytes(server) }

        func limitSendBuffer(to bytes: CInt) {
            var bytes = bytes
            unsafe setsockopt(sockets[0], SOL_SOCKET, SO_SNDBUF, &bytes, 4)
        }

        /// One write of the server.
        func write(_ bytes: ArraySlice<UInt8>) -> Int {
            unsafe bytes.withUnsafeBytes { unsafe apus_tls_write(server, $0.baseAddress, $0.count) }
        }

        /// The client asks for new keys in both directions, and the server reads that.
        func updateKeys() throws {
            typealias Update = @convention(c) (UnsafeMutableRawPointer, CInt) -> CInt
            guard let function = unsafe dlsym(dlopen("libssl.so.3", RTLD_NOW), "SSL_key_update")
            else { throw Unavailable() }
            let result = unsafe unsafeBitCast(function, to: Update.self)(client, 1)
            var byte: UInt8 = 0
            let written = unsafe apus_tls_write(client, &byte, 1)
            try #require(result == 1 && written == 1)
            for _ in 0..<3 { _ = unsafe apus_tls_read(server, &byte, 1) }
        }

        /// Writes until all is reported as sent. Returns what the client read, and the most that was held.
        func transfer(_ bytes: ArraySlice<UInt8>) throws -> (received: [UInt8], mostHeld: Int) {
            var (rest, received, mostHeld) = (bytes, [UInt8](), 0)
            for _ in 0..<10_000 where !rest.isEmpty {
                let result = write(rest)
                mostHeld = max(mostHeld, heldBytes)
                if result > 0 {
                    rest = rest.dropFirst(result)
                } else {
                    try #require(result == APUS_TLS_WANTS_WRITE)
                    received += read()
                }
            }
            return (received + read(), mostHeld)
        }

        /// All that the client can read now.
        func read() -> [UInt8] {
            var (all, record) = ([UInt8](), [UInt8](repeating: 0, count: 16 << 10))
            while true {
                let count = unsafe apus_tls_read(client, &record, 16 << 10)
                if count == APUS_TLS_GOES_ON { continue }
                if count <= 0 { return all }
                all += record[..<count]
            }
        }
    }

    @Test("four records take one system call")
    func oneCall() throws {
        let sessions = try Sessions()
        // On this kind of socket, each call makes a packet of its own.
        let packets = try Sessions.socketPair(SOCK_SEQPACKET)
        defer { for socket in packets { close(socket) } }
        try #require(dup2(packets[0], sessions.sockets[0]) >= 0)
        #expect(sessions.write(pattern(64 << 10)[...]) == 64 << 10)
        var packet = [UInt8](repeating: 0, count: 128 << 10)
        let length = unsafe recv(packets[1], &packet, 128 << 10, 0)
        // A record of TLS 1.3 has 5 bytes of header, 1 of type and 16 of tag.
        #expect(length == (64 << 10) + 4 * 22)
    }

    @Test(
        "a full socket holds back one batch at most, and nothing once all is reported as sent",
        arguments: [0x0303, 0x0304] as [Int32], [4096, 50_000] as [CInt])
    func fullSocket(version: Int32, sendBuffer: CInt) throws {
        let sessions = try Sessions(version: version)
        sessions.limitSendBuffer(to: sendBuffer)
        var mostHeld = 0
        for count in [300_000, 16_385, 1, 16_384, 131_073] {
            let content = pattern(count, seed: count)
            let (received, held) = try sessions.transfer(content[...])
            mostHeld = max(mostHeld, held)
            #expect(received == content, "\(count) bytes")
            #expect(sessions.heldBytes == 0)
        }
        #expect((1...(129 << 10)).contains(mostHeld))
    }

    @Test("the peer may ask for new keys while the socket is full", arguments: [16_000, 200_000])
    func keyUpdate(count: Int) throws {
        let sessions = try Sessions()
        sessions.limitSendBuffer(to: 4096)
        let content = pattern(count)
        let sent = max(sessions.write(content[...]), 0)
        try #require(sent < count)
        try sessions.updateKeys()
        #expect(try sessions.transfer(content[sent...]).received == content)
        #expect(try sessions.transfer([1, 2]).received == [1, 2])
    }

    @Test("a closed session sends nothing to the next owner of its descriptor")
    func reusedDescriptor() throws {
        let sessions = try Sessions()
        sessions.limitSendBuffer(to: 4096)
        _ = sessions.write(pattern(100_000)[...])
        try #require(sessions.heldBytes > 0)
        sessions.serverSession?.close()
        let next = try Sessions.socketPair(SOCK_STREAM)
        defer { for socket in next { close(socket) } }
        try #require(dup2(next[0], sessions.sockets[0]) >= 0)
        sessions.serverSession = nil
        var byte: UInt8 = 0
        let count = unsafe recv(next[1], &byte, 1, 0)
        #expect(count == -1)
    }

    @Test("a write fails if the peer goes away while records are held")
    func brokenSocket() throws {
        let sessions = try Sessions()
        sessions.limitSendBuffer(to: 4096)
        let content = pattern(100_000)
        let sent = sessions.write(content[...])
        try #require(sent > 0 && sessions.heldBytes > 0)
        shutdown(sessions.sockets[1], CInt(SHUT_RDWR))
        #expect(sessions.write(content[sent...]) == APUS_TLS_FAILED)
    }
}
