package import ApusNetworking
package import ApusPrimitives

/// An HTTP/1.1 client on one event loop. It keeps connections for later calls, and follows no redirect.
///
/// Callable from any thread. A call takes a kept connection to its server, opens one, or waits for its turn. A
/// connection carries one call at a time.
package final class HTTPClient: Sendable {
    package struct Options: Sendable {
        /// A client's context. Needed for `https`.
        package var tls: TLSContext?
        package var proxy: HTTPProxy?
        /// A call fails after so long without progress, while connecting or later.
        package var silenceMilliseconds: Int64 = 30_000
        /// How long a connection waits for its next call. 0: each call has its own.
        package var keptMilliseconds: Int64 = 15_000
        package var maximumConnections = 32
        /// Calls that may wait for a connection. One more fails.
        package var maximumWaiting = 4096

        package init() {}
    }

    /// Takes a piece of a body. The next piece is read after `proceed` has been called, on any thread.
    package typealias Receiver =
        @Sendable (_ piece: Bytes, _ proceed: @escaping @Sendable () -> Void) -> Void

    package let loop: any EventLoop
    private let pool: LoopBound<ConnectionPool>

    /// - Parameter loop: one of the network's.
    package init(network: any Network, on loop: any EventLoop, options: Options = Options()) {
        self.loop = loop
        pool = LoopBound(ConnectionPool(network: network, loop: loop, options: options), on: loop)
    }

    /// - Parameter completion: called once, on `loop`, unless the loop has ended. Never inside this call.
    package func send(
        _ call: HTTPCall, completion: @escaping @Sendable (Result<HTTPReply, HTTPFailure>) -> Void
    ) {
        pool.execute { $0.add(call, nil, completion) }
    }

    /// As `send`, for a response that may never end. The body of a 2xx response goes to `receiver`, on `loop`, and
    /// only as fast as that takes it. Waiting for `receiver` does not count as silence.
    ///
    /// - Returns: a function that makes the call fail and closes its connection, unless the call is over.
    package func stream(
        _ call: HTTPCall, to receiver: @escaping Receiver,
        completion: @escaping @Sendable (Result<HTTPReply, HTTPFailure>) -> Void
    ) -> @Sendable () -> Void {
        let flow = Flow(receiver: receiver)
        pool.execute { $0.add(call, flow, completion) }
        return { [pool] in pool.execute { $0.cancel(flow) } }
    }

    /// Closes all connections. Calls that are under way fail, and so do later ones.
    package func close() { pool.execute { $0.close() } }
}

/// The receiver of one call to `HTTPClient.stream`. Its identity names that call.
private final class Flow: Sendable {
    let receiver: HTTPClient.Receiver

    init(receiver: @escaping HTTPClient.Receiver) { self.receiver = receiver }
}

/// The connections of a client, and the calls that wait for one.
///
/// Invariant: `running` and `kept` together have at most `maximumConnections` entries.
private final class ConnectionPool {
    private final class Job {
        let call: HTTPCall
        let completion: (Result<HTTPReply, HTTPFailure>) -> Void
        /// Open until the completion is called.
        let scope: Scope
        var connection: HTTPClientConnection?
        var flow: Flow?

        init(
            _ call: HTTPCall, on loop: any EventLoop,
            _ completion: @escaping (Result<HTTPReply, HTTPFailure>) -> Void
        ) {
            self.call = call
            self.completion = completion
            scope = Scope(on: loop)
        }
    }

    private static let closed = HTTPFailure("the client is closed", cause: .clientClosed)

    private let network: any Network
    private let loop: any EventLoop
    private let options: HTTPClient.Options
    private var waiting: [Job] = []
    private var running: [Job] = []
    /// The oldest first. Some may have been closed since.
    private var kept: [HTTPClientConnection] = []
    private var isClosed = false

    init(network: any Network, loop: any EventLoop, options: HTTPClient.Options) {
        self.network = network
        self.loop = loop
        self.options = options
    }

    func add(
        _ call: HTTPCall, _ flow: Flow?,
        _ completion: @escaping (Result<HTTPReply, HTTPFailure>) -> Void
    ) {
        if let failure = refusal(of: call) { return completion(.failure(failure)) }
        let job = Job(call, on: loop, completion)
        job.flow = flow
        if let limit = call.timeoutMilliseconds {
            job.scope.schedule(after: limit) { [self] in
                fail(job, HTTPFailure("no response within \(limit) ms", cause: .connection))
            }
        }
        waiting.append(job)
        startWaitingJobs()
    }

    func cancel(_ flow: Flow) {
        guard let job = (running + waiting).first(where: { $0.flow === flow }) else { return }
        fail(job, HTTPFailure("the request was cancelled", cause: .clientClosed))
    }

    func close() {
        isClosed = true
        for job in exchange(&waiting, with: []) + running { fail(job, Self.closed) }
        for connection in exchange(&kept, with: []) { connection.close(Self.closed) }
    }

    private func refusal(of call: HTTPCall) -> HTTPFailure? {
        if isClosed { return Self.closed }
        if call.address.isEncrypted, options.tls == nil {
            return HTTPFailure("https needs TLS settings")
        }
        if waiting.count >= options.maximumWaiting {
            return HTTPFailure("\(waiting.count) requests are waiting already", cause: .connection)
        }
        return call.flaw.map { HTTPFailure($0) }
    }

    private func startWaitingJobs() {
        while !waiting.isEmpty, running.count < options.maximumConnections {
            let job = waiting.removeFirst()
            running.append(job)
            kept.removeAll { !$0.isIdle }
            let place = kept.lastIndex { $0.reaches(job.call.address) }
            if place == nil, kept.count + running.count > options.maximumConnections {
                kept.removeFirst().close(Self.closed)
            }
            run(job, on: place.map { kept.remove(at: $0) })
        }
    }

    private func run(_ job: Job, on reused: HTTPClientConnection?) {
        let connection =
            reused ?? HTTPClientConnection(to: job.call.address, network, loop, options)
        job.connection = connection
        connection.perform(job.call, receiver: job.flow?.receiver) { [self] outcome in
            // The server may have closed a kept connection while the request was on its way.
            if reused != nil, connection.wasClosedUnanswered, job.call.isRepeatable {
                return run(job, on: nil)
            }
            if connection.isIdle { kept.append(connection) }
            running.removeAll { $0 === job }
            finish(job, outcome)
            startWaitingJobs()
        }
    }

    private func fail(_ job: Job, _ failure: HTTPFailure) {
        if let connection = job.connection { return connection.close(failure) }
        waiting.removeAll { $0 === job }
        finish(job, .failure(failure))
    }

    private func finish(_ job: Job, _ outcome: Result<HTTPReply, HTTPFailure>) {
        job.scope.end()
        job.connection = nil
        job.completion(outcome)
    }
}
