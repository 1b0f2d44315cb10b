import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Synchronization
import Testing

/// A server that echoes, and a client of it, over TLS.
final class TLSPair: Sendable {
    let log = RecordedLog()
    let port: UInt16
    /// The name in the client's certificate, as the server saw it.
    var seenName: String? { seen.name.withLock { $0 } }
    private let seen = Seen()

    private final class Seen: Sendable { let name = Mutex<String?>(nil) }
    private let group: EventLoopGroup
    private let listener: any Listener
    let server: TLSContext
    let client: TLSContext

    /// A file of `Tests/Certificates`.
    static func certificate(_ name: String) throws -> Bytes {
        let file = try PosixFileSystem().open(certificateFile(name), .read)
        return try file.read(count: file.size(), at: 0)
    }

    static func settings(
        isServer: Bool, _ identity: String?, trusting trusted: String = "ca.pem"
    ) throws -> TLSSettings {
        var settings = TLSSettings(isServer: isServer)
        settings.identity = try identity.map { .init(content: try certificate($0)) }
        settings.trusted = .init(content: try certificate(trusted))
        return settings
    }

    init(
        server: String = "server.pem", password: String? = nil,
        clientCertificate: TLSSettings.ClientCertificate = .none, client: String? = nil,
        serverTrusts: String = "ca.pem", clientTrusts: String = "ca.pem"
    ) throws {
        var own = try Self.settings(isServer: true, server, trusting: serverTrusts)
        own.identity?.password = password
        own.clientCertificate = clientCertificate
        self.server = try TLSContext(own)
        self.client = try TLSContext(Self.settings(isServer: false, client, trusting: clientTrusts))
        var options = ListenerOptions()
        options.connection.tls = self.server
        let world = World.posix(log: log)
        group = try EventLoopGroup(count: 2, name: "tls", world: world)
        do {
            listener = try group.bind(
                to: Endpoint(host: "127.0.0.1", port: 0), name: "SSL", options: options)
        } catch {
            group.shutdown(drainMilliseconds: 0)
            throw error
        }
        port = listener.endpoint.port
        listener.accept { [seen] _ in
            ScriptedHandler({ frame, connection in
                seen.name.withLock { $0 = connection.peerCertificateName }
                echo(frame, connection)
            }) { _ in }
        }
    }

    deinit { group.shutdown(drainMilliseconds: 0) }

    struct Ended: Error { let reason: String }

    /// Opens a connection. The result sends a frame over it, and returns what comes back.
    func connect(host: String = "127.0.0.1") throws -> ([UInt8]) throws -> [UInt8] {
        var options = ConnectionOptions()
        options.tls = client
        let opened = Inbox<Result<any Connection, NetworkError>>()
        let replies = Inbox<Result<[UInt8], Ended>>()
        group.connect(
            to: Endpoint(host: host, port: port), on: group.loops[0], options: options,
            timeoutMilliseconds: HangDeadline.milliseconds,
            makeHandler: { connection in
                opened.add(.success(connection))
                return ScriptedHandler({ frame, _ in replies.add(.success(frame.array)) }) {
                    replies.add(.failure(Ended(reason: $0)))
                }
            },
            failed: { opened.add(.failure($0)) })
        let connection = try opened.next().get()
        return { content in
            connection.loop.execute { connection.send(framed(Bytes(content))) }
            return try replies.next().get()
        }
    }

    /// Sends a frame over a connection of its own, and returns what comes back.
    func exchange(_ content: [UInt8], host: String = "127.0.0.1") throws -> [UInt8] {
        try withExtendedLifetime(self) { try connect(host: host)(content) }
    }

    /// Expects that a new connection ends, and that the client's reason has these words.
    func expectRefusal(_ words: String, host: String = "127.0.0.1") throws {
        let end = try #require(throws: Ended.self) { try exchange([1], host: host) }
        #expect(end.reason.contains(words))
    }
}
