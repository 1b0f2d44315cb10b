internal import ApusNetworking
internal import ApusPrimitives

/// One HTTP connection. It is muted from a request until its answer has been sent, so it holds one
/// request and one answer at most.
///
/// `@unchecked Sendable`: what changes is touched on the connection's loop only.
final class ConsoleConnection: ConnectionHandler, @unchecked Sendable {
    static let bodyLimit = 1 << 20
    /// From the first byte of a request to its last.
    private static let requestMilliseconds: Int64 = 10_000

    private let connection: any Connection
    private let console: Console
    private var parser = HTTPRequestParser(bodyLimit: bodyLimit)
    private var deadline: TimerToken?

    init(_ connection: any Connection, console: Console) {
        self.connection = connection
        self.console = console
    }

    func received(frame: Bytes, on _: any Connection) {
        parser.append(frame)
        readRequest()
    }

    func closed(_: any Connection, reason: String) {
        cancelDeadline()
        console.release(connection)
    }

    private func readRequest() {
        switch parser.next() {
        case .needsMore:
            guard parser.isAmidRequest, deadline == nil else { return }
            let time = connection.loop.now.adding(milliseconds: Self.requestMilliseconds)
            deadline = connection.loop.schedule(at: time) { [connection] in
                connection.close("a request to the console timed out")
            }
        case .refused(let refusal):
            send(Reply(refusal), to: nil, in: connection.reserveReply())
        case .request(let request):
            cancelDeadline()
            connection.mute()
            let slot = connection.reserveReply()
            console.answer(request, from: connection.peerAddress) { [self] reply in
                connection.loop.execute { [self] in send(reply, to: request, in: slot) }
            }
        }
    }

    private func cancelDeadline() {
        if let timer = deadline.take() { connection.loop.cancel(timer) }
    }

    /// - Parameter request: nil when it could not be read.
    private func send(_ reply: Reply, to request: HTTPRequest?, in slot: ReplySlot) {
        let keepsAlive = request?.keepsAlive ?? false
        let head = reply.head(keepsAlive: keepsAlive, at: console.world.clock.wall())
        let pieces = request?.method == "HEAD" ? [head] : [head, reply.body]
        connection.complete(slot, with: pieces.map(Payload.bytes))
        guard keepsAlive else { return connection.finish("answered") }
        connection.whenSent { [weak self] in
            self?.readRequest()
            self?.connection.unmute()
        }
    }
}
