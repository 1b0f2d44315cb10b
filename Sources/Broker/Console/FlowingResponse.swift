internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// A response of lines that reaches the page in pieces. Callable from any thread.
///
/// Its head goes out with the first piece, so that an earlier error still gets a status.
final class FlowingResponse: Sendable {
    private enum Phase { case waiting, flowing, over }

    private struct State {
        var phase = Phase.waiting
        var whenOver: (@Sendable () -> Void)?
    }

    private let open: HTTPExchange
    private let state = Mutex(State())

    init(_ open: HTTPExchange) { self.open = open }

    /// Calls `body` once, when the response has ended or the page has left.
    func whenOver(_ body: @escaping @Sendable () -> Void) {
        let isOver = state.withLock {
            if $0.phase != .over { $0.whenOver = body }
            return $0.phase == .over
        }
        if isOver { return body() }
        // If there is still a page to read the error, it is the broker that leaves.
        open.whenPeerLeaves { [self] in fail(.stopping) }
    }

    /// Calls `proceed` when the piece has left. If it cannot leave, the response is over.
    func write(_ piece: Bytes, then proceed: @escaping @Sendable () -> Void) {
        // The lock keeps the head before an end that another thread asks for.
        state.withLock {
            if $0.phase == .over { return }
            if $0.phase == .waiting { open.begin(Self.head) }
            $0.phase = .flowing
            open.write(piece) { [self] in if $0 { proceed() } else { end() } }
        }
    }

    func end() { finish { if $0 { open.end() } else { open.respond(Self.head) } } }

    func fail(_ refusal: HTTPRefusal) { fail(Reply(refusal)) }

    /// After the first piece, the reply's text becomes the last line, in the form of the gateway's errors.
    func fail(_ reply: Reply) {
        finish { hasBegun in
            guard hasBegun else { return open.respond(reply.response) }
            let error: JSONValue = ["errorMessage": ["message": .optional(reply.body.text)]]
            open.write(Bytes("\n\(error.compact)\n")) { _ in }
            open.end()
        }
    }

    private func finish(_ send: (_ hasBegun: Bool) -> Void) {
        let before = state.withLock { exchange(&$0, with: State(phase: .over)) }
        if before.phase == .over { return }
        send(before.phase == .flowing)
        before.whenOver?()
    }

    private static var head: HTTPResponse {
        var response = Reply(type: "text/plain; charset=utf-8", body: .empty).response
        // Otherwise nginx holds the pieces back.
        response.fields.append("X-Accel-Buffering: no")
        return response
    }
}
