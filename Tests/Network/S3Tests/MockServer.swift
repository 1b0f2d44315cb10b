import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import Dispatch
import Synchronization
import Testing

/// An HTTP server on loopback that answers as a test says, and remembers what it was asked.
final class MockServer: Sendable {
    struct Request: Sendable {
        var method = ""
        var target = ""
        var fields: [String: String] = [:]
        var body: [UInt8] = []
        var connection: UInt64 = 0
    }

    enum Answer: Sendable {
        case raw(String)
        case close
        case silence
        /// Opens a tunnel to this port of loopback.
        case tunnel(UInt16)

        static func status(_ code: Int, _ body: String = "", _ fields: String...) -> Answer {
            let head = ["HTTP/1.1 \(code) X", "Content-Length: \(body.utf8.count)"] + fields
            return .raw(head.joined(separator: "\r\n") + "\r\n\r\n" + body)
        }

        static func error(
            _ status: Int, _ code: String, _ rest: String = "", field: String = "A: b"
        ) -> Answer {
            .status(status, "<Error><Code>\(code)</Code>\(rest)</Error>", field)
        }

        static let stored = Answer.status(200, "", "ETag: \"1\"")
    }

    /// What it does about `Expect: 100-continue`.
    enum Expectation { case allows, ignores, answers }

    final class Journal: Sendable { let requests = Mutex<[Request]>([]) }

    let clock = MovableClock()
    let world: World
    let network: EventLoopGroup
    let port: UInt16
    private let journal = Journal()

    var url: String { "http://127.0.0.1:\(port)" }
    var requests: [Request] { journal.requests.withLock { $0 } }

    /// The last answer is repeated.
    convenience init(
        _ answers: [Answer], isEncrypted: Bool = false, expectation: Expectation = .allows
    ) throws {
        try self.init(isEncrypted: isEncrypted, expectation: expectation) { _, number in
            answers[min(number, answers.count - 1)]
        }
    }

    init(
        isEncrypted: Bool = false, expectation: Expectation = .allows,
        _ respond: @escaping @Sendable (Request, _ number: Int) -> Answer
    ) throws {
        let machine = World.posix(log: StandardErrorLog(minimum: .error))
        world = World(
            clock: clock, random: machine.random,
            files: MemoryFileSystem(capacity: 8 << 20, clock: clock),
            background: machine.background, log: machine.log)
        var options = ListenerOptions()
        options.connection.framing = .none
        if isEncrypted {
            var settings = TLSSettings(isServer: true)
            settings.identity = try Self.certificate("server.pem")
            options.connection.tls = try TLSContext(settings)
        }
        let (journal, group) = (journal, try EventLoopGroup(count: 1, name: "mock", world: machine))
        network = group
        port = try group.listen(
            on: Endpoint(host: "127.0.0.1", port: 0), name: "mock", options: options
        ) { _ in
            MockConnection(group, expectation) { request in
                let number = journal.requests.withLock { list in
                    list.append(request)
                    return list.count - 1
                }
                return respond(request, number)
            }
        }.endpoint.port
    }

    deinit { network.shutdown(drainMilliseconds: 0) }

    static func certificate(_ name: String) throws -> TLSSettings.Store {
        return try TLSSettings.Store(at: certificateFile(name), PosixFileSystem())
    }

    func write(_ text: String, to path: String) throws {
        try world.files.replace(path, with: Bytes(text))
    }
}

private final class MockConnection: ConnectionHandler {
    private let network: any Network
    private let expectation: MockServer.Expectation
    private let respond: (MockServer.Request) -> MockServer.Answer
    private var input: [UInt8] = []
    private var request: MockServer.Request?
    /// The other end of a tunnel.
    var peer: (any Connection)?

    init(
        _ network: any Network, _ expectation: MockServer.Expectation,
        _ respond: @escaping (MockServer.Request) -> MockServer.Answer
    ) {
        self.network = network
        self.expectation = expectation
        self.respond = respond
    }

    func received(frame: Bytes, on connection: any Connection) {
        if let peer { return peer.send([.bytes(frame)]) }
        input += frame.array
        if request == nil { readHead(on: connection) }
        guard var whole = request else { return }
        let isEarly = whole.fields["expect"] != nil && expectation == .answers
        guard isEarly || input.count >= Int(whole.fields["content-length"] ?? "") ?? 0 else {
            return
        }
        (whole.body, input, request) = (input, [], nil)
        switch respond(whole) {
        case .raw(let text): connection.send([.bytes(Bytes(text))])
        case .close: connection.close("as the test says")
        case .silence: break
        case .tunnel(let port): tunnel(from: connection, to: port)
        }
    }

    func closed(_: any Connection, reason: String) { peer.take()?.close(reason) }

    private func readHead(on connection: any Connection) {
        guard let end = input.indices.first(where: { input[$0...].starts(with: [13, 10, 13, 10]) })
        else { return }
        let lines = String(decoding: input[..<end], as: UTF8.self).split(
            whereSeparator: \.isNewline)
        let words = lines[0].split(separator: " ").map { String($0) }
        var head = MockServer.Request(method: words[0], target: words[1], connection: connection.id)
        for line in lines.dropFirst() {
            let name = line.prefix { $0 != ":" }
            head.fields[name.lowercased()] = String(line.dropFirst(name.count + 2))
        }
        input.removeFirst(end + 4)
        request = head
        if head.fields["expect"] != nil, expectation == .allows {
            connection.send([.bytes(Bytes("HTTP/1.1 100 Continue\r\n\r\n"))])
        }
    }

    private func tunnel(from client: any Connection, to port: UInt16) {
        var options = ConnectionOptions()
        options.framing = .none
        let this = LoopBound(self, alreadyOn: client.loop)
        network.connect(
            to: Endpoint(host: "127.0.0.1", port: port), on: client.loop, options: options,
            timeoutMilliseconds: HangDeadline.milliseconds,
            makeHandler: { [network] server in
                let relay = MockConnection(network, .ignores) { _ in .silence }
                (relay.peer, this.value.peer) = (client, server)
                client.send([.bytes(Bytes("HTTP/1.1 200 Connection established\r\n\r\n"))])
                return relay
            }, failed: { client.close("\($0)") })
    }
}

/// The machine's clock, which a test can put forward.
final class MovableClock: ApusPrimitives.Clock {
    private let ahead = Atomic<Int64>(0)

    func advance(minutes: Int64) { ahead.add(minutes * 60_000, ordering: .relaxed) }
    func monotonic() -> MonotonicTime {
        PosixClock().monotonic().adding(milliseconds: ahead.load(ordering: .relaxed))
    }
    func wall() -> Timestamp {
        Timestamp(PosixClock().wall().rawValue + ahead.load(ordering: .relaxed))
    }
}

/// Values that completions deliver, for a test's thread to wait on.
final class Inbox<Value: Sendable>: Sendable {
    private let values = Mutex<[Value]>([])
    private let arrived = DispatchSemaphore(value: 0)

    func add(_ value: Value) {
        values.withLock { $0.append(value) }
        arrived.signal()
    }

    func next() throws -> Value {
        try #require(arrived.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
        return values.withLock { $0.removeFirst() }
    }
}

func outcome<Value: Sendable, Failure>(
    of begin: (@escaping @Sendable (Result<Value, Failure>) -> Void) -> Void
) throws -> Value {
    let inbox = Inbox<Result<Value, Failure>>()
    begin { inbox.add($0) }
    return try inbox.next().get()
}

/// The text of what `body` throws.
func sentence(_ body: () throws -> Void) -> String {
    do { try body() } catch { return "\(error)" }
    return "no error"
}
