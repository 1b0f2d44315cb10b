internal import ApusNetworking
internal import ApusPrimitives

/// The connection to one of ZooKeeper's servers. It tries them in turn, for as long as its scope is open.
///
/// States: *waiting* for a connection; *greeting*; *in session*, with or without requests under way. A session is never
/// resumed on another connection: its owner takes over the znodes of the last one.
///
/// Input: `send`. Outputs: the events `connected`, `replied` and `disconnected`. It belongs to its scope's loop.
final class ZooKeeperLink {
    private enum State {
        case waiting
        case greeting(any Connection)
        case inSession(any Connection, timeout: Int64)
    }

    private final class Handler: ConnectionHandler {
        let link: ZooKeeperLink

        init(_ link: ZooKeeperLink) { self.link = link }

        func received(frame: Bytes, on connection: any Connection) {
            do { try link.receive(frame) } catch { connection.close("\(error)") }
        }

        func closed(_ connection: any Connection, reason: String) {
            link.retry(after: "\(connection.peer): \(reason)")
        }
    }

    /// Milliseconds for a connection, and again for its session.
    private static let connectTimeout: Int64 = 2000
    /// ZooKeeper's own limit for a znode, and room for the rest of a response.
    private static let frameLimit = (1 << 20) + 1024
    /// For all responses to one `send`.
    private static let batchLimit = 4 << 20

    private let servers: [Endpoint]
    private let sessionTimeout: Int64
    private let network: any Network
    private let scope: Scope
    private let alarm: Alarm
    private var state = State.waiting
    private var turn: Int
    /// Short, so that members are back before an empty node has waited out the founding delay.
    private var backoff = Backoff(20...250)
    private var requests: [ZooKeeperRequest] = []
    private var replies: [ZooKeeperReply] = []
    private var receivedBytes = 0
    /// Of the request whose response comes next.
    private var number: Int32 = 1
    private var whenClosed: (() -> Void)?
    var report: (MeetingEvent) -> Void = { _ in }

    init(
        to servers: [Endpoint], sessionTimeout: Int64, network: any Network, in scope: Scope,
        random: any RandomSource
    ) {
        (self.servers, self.sessionTimeout) = (servers, sessionTimeout)
        (self.network, self.scope, alarm) = (network, scope, Alarm(in: scope))
        turn = Int(random.next() % UInt64(servers.count))
    }

    func connect() {
        turn = (turn + 1) % servers.count
        var options = ConnectionOptions()
        options.maximumFrameBytes = Self.frameLimit
        options.unacknowledgedSeconds = ConnectionOptions.remoteSilenceSeconds
        let bound = LoopBound(self, alreadyOn: scope.loop)
        network.connect(
            to: servers[turn], on: scope.loop, options: options,
            timeoutMilliseconds: Self.connectTimeout,
            makeHandler: { connection in
                bound.execute { $0.greet(connection) }
                return Handler(bound.value)
            }, failed: { bound.value.retry(after: "\($0)") })
    }

    private func greet(_ connection: any Connection) {
        if connection.isClosed { return }
        state = .greeting(connection)
        connection.send([.bytes(ZooKeeperSession.request(timeout: sessionTimeout))])
        expectResponse(on: connection, within: Self.connectTimeout)
    }

    private func expectResponse(on connection: any Connection, within milliseconds: Int64) {
        alarm.set(after: milliseconds) { connection.close("no response within \(milliseconds) ms") }
    }

    private func retry(after failure: String) {
        (state, requests, replies) = (.waiting, [], [])
        guard scope.isOpen else { return whenClosed.take()?() ?? () }
        alarm.set(after: backoff.next()) { [self] in connect() }
        report(.disconnected(reason: failure))
    }

    /// One batch at a time.
    func send(_ batch: [ZooKeeperRequest]) {
        guard case .inSession(let connection, let timeout) = state else { return }
        // Negative numbers have meanings of their own.
        if number > 1 << 30 { number = 1 }
        (requests, replies, receivedBytes) = (batch, [], 0)
        connection.send(zip(batch, number...).map { .bytes($0.frame(number: $1)) })
        expectResponse(on: connection, within: timeout * 2 / 3)
    }

    private func receive(_ frame: Bytes) throws(ZooKeeperFault) {
        guard scope.isOpen else { return }
        if case .greeting(let connection) = state {
            let session = try ZooKeeperSession(response: frame)
            state = .inSession(connection, timeout: session.timeout)
            alarm.cancel()
            return report(.connected(session))
        }
        receivedBytes += frame.count
        guard replies.count < requests.count, receivedBytes <= Self.batchLimit else {
            throw ZooKeeperFault("it sends more than was asked for")
        }
        let reply = try requests[replies.count].reply(in: frame, number: number)
        number += 1
        replies.append(reply)
        // A server that wants a login closes the connection after this response.
        let endsSession = reply == .failed(.loginRequired)
        if endsSession { replies = requests.map { _ in reply } }
        guard replies.count == requests.count else { return }
        requests = []
        alarm.cancel()
        if !endsSession { backoff.reset() }
        report(.replied(exchange(&replies, with: [])))
    }

    /// Ends the session, so that its znodes go at once. Call this after the scope has ended.
    ///
    /// - Parameter done: called when the connection is closed, which the server does when it has ended the session.
    func close(within milliseconds: Int64, then done: @escaping @Sendable () -> Void) {
        report = { _ in }
        guard case .inSession(let connection, _) = state else { return done() }
        whenClosed = done
        let frame = ZooKeeperRequest.closeSession.frame(number: number + Int32(requests.count))
        connection.send([.bytes(frame)])
        _ = scope.loop.schedule(at: scope.loop.now.adding(milliseconds: milliseconds)) {
            connection.close("the process is stopping")
        }
    }
}
