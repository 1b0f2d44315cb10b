internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Requests and their answers over one connection to one broker.
///
/// States: *open*, with the requests that wait for an answer; *closed*, for good, with the reason.
/// Inputs: a request, an answer, a request's time is up, the connection ends. Effects: each request
/// is answered or failed exactly once; one that has no answer is sent or failed. A request without
/// an answer in its time ends the connection: answers come in the order of requests, so those after
/// it would wait, too.
///
/// Callable from any thread; waiting blocks none.
///
/// `@unchecked Sendable`: `state`, `isRetired`, `waiting` and `posted` are touched on the loop's thread only;
/// the rest is constant or atomic.
final class RequestChannel: ConnectionHandler, @unchecked Sendable {
    typealias Answer = CheckedContinuation<ByteReader, any Error>

    private struct Waiting {
        let apiKey: APIKey
        let version: Int16
        let answer: Answer
        let timer: TimerToken
    }

    /// A request that has no answer, and waits until the system has taken it.
    private struct Posted {
        let sent: CheckedContinuation<Void, any Error>
        let timer: TimerToken
    }

    private enum State {
        case open(any Connection)
        case closed(String)
    }

    let address: String
    private let clientID: String
    private let loop: any EventLoop
    private let nextCorrelation = Atomic<Int32>(0)
    private let closed = Atomic<Bool>(false)
    private let answered = Atomic<Bool>(false)
    private let served = Atomic<Bool>(false)
    /// In nanoseconds of the monotonic clock.
    private let throttledUntil = Atomic<Int64>(.min)
    private let usesTLS: Bool
    private var isRetired = false
    private var state: State
    /// By correlation id; none once it is closed. Not in `state`: what is taken out of an enum to
    /// be changed has two holders, and each request would copy the table.
    private var waiting: [Int32: Waiting] = [:]
    /// None once it is closed.
    private var posted: [Posted] = []

    private init(_ connection: any Connection, address: String, clientID: String, usesTLS: Bool) {
        self.usesTLS = usesTLS
        self.address = address
        self.clientID = clientID
        loop = connection.loop
        state = .open(connection)
    }

    /// Opens a connection; throws why there is none.
    static func open(
        to endpoint: Endpoint, clientID: String, tls: TLSContext? = nil, network: any Network,
        loop: any EventLoop,
        timeoutMilliseconds: Int64
    ) async throws -> RequestChannel {
        var options = ConnectionOptions()
        // That bounds what a server owes to its clients. A client that would not read while much of
        // its own waits to be sent could wait for a server that does the same.
        options.unsentBytes = .max
        options.tls = tls
        return try await withCheckedThrowingContinuation { [options] opened in
            network.connect(
                to: endpoint, on: loop, options: options,
                timeoutMilliseconds: timeoutMilliseconds,
                makeHandler: { connection in
                    let channel = RequestChannel(
                        connection, address: endpoint.description, clientID: clientID,
                        usesTLS: tls != nil)
                    opened.resume(returning: channel)
                    return channel
                },
                failed: { opened.resume(throwing: $0) })
        }
    }

    /// Whether no further request can be sent.
    var isClosed: Bool { closed.load(ordering: .acquiring) }

    /// Whether more than ApiVersions was answered.
    var hasServed: Bool { served.load(ordering: .relaxed) }

    /// Notes that a quota makes the broker read nothing from this connection for a time (KIP-219).
    func throttle(until time: MonotonicTime) {
        throttledUntil.max(time.nanoseconds, ordering: .relaxed)
    }

    /// Waits here, so that the throttle time does not count against the next request's timeout.
    func waitWhileThrottled(now: MonotonicTime, until deadline: MonotonicTime) async {
        let end = min(MonotonicTime(nanoseconds: throttledUntil.load(ordering: .relaxed)), deadline)
        guard now < end else { return }
        await withCheckedContinuation { done in
            loop.execute { _ = self.loop.schedule(at: end) { done.resume() } }
        }
    }

    /// Sends a request and waits for its answer, of which the header has been read.
    func exchange<Request: RequestMessage>(
        _ request: Request, version: Int16, timeoutMilliseconds: Int64
    ) async throws -> ByteReader {
        let correlation = correlation()
        let frame = try frame(request, version, correlation)
        return try await withCheckedThrowingContinuation { answer in
            loop.execute {
                self.send(
                    frame, correlation, Request.apiKey, version, timeoutMilliseconds, answer)
            }
        }
    }

    /// Sends a request that has no answer (Produce with acks=0), and waits until the system has
    /// taken all of it. One that it does not take in its time ends the connection.
    func post<Request: RequestMessage>(
        _ request: Request, version: Int16, timeoutMilliseconds: Int64
    ) async throws {
        let frame = try frame(request, version, correlation())
        try await withCheckedThrowingContinuation { sent in
            loop.execute { self.post(frame, Request.apiKey, timeoutMilliseconds, sent) }
        }
    }

    func close() {
        loop.execute { self.end("closed by this client") }
    }

    /// Closes it once no request waits.
    func retire() {
        loop.execute {
            self.isRetired = true
            self.endIfRetired()
        }
    }

    private func correlation() -> Int32 {
        nextCorrelation.wrappingAdd(1, ordering: .relaxed).oldValue
    }

    private func frame<Request: RequestMessage>(
        _ request: Request, _ version: Int16, _ correlation: Int32
    ) throws(ClientError) -> [Payload] {
        let frame = request.frame(
            version: version, correlationID: correlation, clientID: clientID)
        guard let frame else {
            throw .unsupported(
                request: Request.apiKey.name, address: address,
                reason: "the request is longer than 2 GiB")
        }
        return frame
    }

    // MARK: On the loop

    private func send(
        _ frame: [Payload], _ correlation: Int32, _ apiKey: APIKey, _ version: Int16,
        _ timeoutMilliseconds: Int64, _ answer: Answer
    ) {
        guard case .open(let connection) = state else { return answer.resume(throwing: lost) }
        let timer = loop.schedule(at: loop.now.adding(milliseconds: timeoutMilliseconds)) {
            self.timeOut(correlation, timeoutMilliseconds)
        }
        waiting[correlation] = Waiting(
            apiKey: apiKey, version: version, answer: answer, timer: timer)
        connection.send(frame)
    }

    private func post(
        _ frame: [Payload], _ apiKey: APIKey, _ timeoutMilliseconds: Int64,
        _ sent: CheckedContinuation<Void, any Error>
    ) {
        guard case .open(let connection) = state else { return sent.resume(throwing: lost) }
        let timer = loop.schedule(at: loop.now.adding(milliseconds: timeoutMilliseconds)) {
            self.end("\(apiKey.name) could not be sent within \(timeoutMilliseconds) ms")
        }
        posted.append(Posted(sent: sent, timer: timer))
        connection.send(frame)
        // For all that are queued: there is one notice a connection.
        connection.whenSent {
            self.endPosts { $0.resume() }
            self.endIfRetired()
        }
    }

    private func endIfRetired() {
        if isRetired, waiting.isEmpty, posted.isEmpty {
            end("it was replaced before its session ended")
        }
    }

    private func endPosts(_ end: (CheckedContinuation<Void, any Error>) -> Void) {
        let all = posted
        posted = []
        for one in all {
            loop.cancel(one.timer)
            end(one.sent)
        }
    }

    private func endWaiting(_ correlation: Int32) -> Waiting? {
        guard let found = waiting.removeValue(forKey: correlation) else { return nil }
        loop.cancel(found.timer)
        return found
    }

    private func timeOut(_ correlation: Int32, _ milliseconds: Int64) {
        guard let request = endWaiting(correlation) else { return }
        request.answer.resume(
            throwing: ClientError.timedOut(
                request: request.apiKey.name, address: address, milliseconds: milliseconds))
        end("\(request.apiKey.name) was not answered within \(milliseconds) ms")
    }

    func received(frame: Bytes, on connection: any Connection) {
        answered.store(true, ordering: .relaxed)
        guard frame.count >= 4, let request = endWaiting(frame.load(at: 0, as: Int32.self))
        else {
            return end("it sent an unexpected response")
        }
        defer { endIfRetired() }
        if request.apiKey != .apiVersions { served.store(true, ordering: .relaxed) }
        var reader = ByteReader(frame)
        do throws(DecodeError) {
            _ = try ResponseHeader(
                from: &reader, apiKey: request.apiKey, apiVersion: request.version)
            request.answer.resume(returning: reader)
        } catch {
            request.answer.resume(
                throwing: ClientError.malformed(
                    request: request.apiKey.name, address: address, error))
        }
    }

    func closed(_ connection: any Connection, reason: String) { end(reason) }

    private func end(_ reason: String) {
        guard case .open(let connection) = state else { return }
        let advice =
            usesTLS ? "security.protocol asks for TLS" : "for a TLS listener, set security.protocol"
        let hint = ", before the first response (\(advice))"
        state = .closed(answered.load(ordering: .relaxed) ? reason : reason + hint)
        closed.store(true, ordering: .releasing)
        connection.close(reason)
        // In the order of their sending.
        let unanswered = waiting.sorted { $0.key < $1.key }
        waiting = [:]
        for (_, request) in unanswered {
            loop.cancel(request.timer)
            request.answer.resume(throwing: lost)
        }
        endPosts { $0.resume(throwing: lost) }
    }

    private var lost: ClientError {
        guard case .closed(let reason) = state else {
            preconditionFailure("an open connection counted as lost")
        }
        return .connectionLost(address: address, reason: reason)
    }
}
