internal import ApusConnections
internal import ApusPrimitives
internal import ApusWireProtocol

/// A connection to a broker of which it is known what the broker speaks.
struct BrokerConnection: Sendable {
    private let channel: RequestChannel
    private let versions: SupportedVersions
    private let clock: any Clock
    /// The longest wait for an answer.
    private let requestMilliseconds: Int64

    init(
        channel: RequestChannel, versions: SupportedVersions, clock: any Clock,
        requestMilliseconds: Int64
    ) {
        (self.channel, self.versions, self.clock) = (channel, versions, clock)
        self.requestMilliseconds = requestMilliseconds
    }

    var address: String { channel.address }
    /// Whether further requests may be given to it.
    var isUsable: Bool { !channel.isClosed }
    /// Whether the broker has answered more than ApiVersions.
    var hasServed: Bool { channel.hasServed }
    /// Whether this client has closed it because it was not used.
    var wasIdle: Bool { channel.wasIdle }

    func isSame(as other: BrokerConnection?) -> Bool { channel === other?.channel }

    // MARK: Requests

    func knows(_ api: APIKey) -> Bool { versions[api] != nil }

    /// The highest version that both know, not above `limit`.
    func version<Request: RequestMessage>(
        of _: Request.Type, atMost limit: Int16 = .max
    ) throws(ClientError) -> Int16 {
        let (api, ours) = (Request.apiKey, Request.versions)
        if let version = versions.highest(of: api, among: ours, atMost: limit) { return version }
        let reason = versions[api].map {
            "it supports versions \($0), and this client \(ours)"
                + (limit == .max ? "" : " up to \(limit)")
        }
        throw .unsupported(
            request: api.name, address: address, reason: reason ?? "it does not support this API")
    }

    /// Sends a request in the highest version that both know, not above `limit`, and waits for its
    /// response until `deadline`, but no longer than for one request. Cancellation ends the wait at
    /// once; the broker may still carry out the request.
    ///
    /// - Parameter patience: how much longer it may be, in milliseconds.
    func call<Request: RequestMessage>(
        _ request: Request, atMost limit: Int16 = .max, by deadline: MonotonicTime,
        patience: Int64 = 0
    ) async throws -> Request.Response {
        let version = try version(of: Request.self, atMost: limit)
        let answer = try await channel.exchange(
            request, version: version, timeoutMilliseconds: requestMilliseconds + patience,
            by: deadline)
        return try read(answer, version)
    }

    /// The same without a task, for pipelining. Requests leave in the order of the calls, and those
    /// that were sent complete in that order.
    ///
    /// If this throws, nothing was sent. Otherwise `completion` runs exactly once, on the event loop
    /// and never inside this call, so the caller may hold a lock. It also runs when the client closes.
    func send<Request: RequestMessage>(
        _ request: Request, atMost limit: Int16 = .max, by deadline: MonotonicTime,
        patience: Int64 = 0,
        completion: @escaping @Sendable (Result<Request.Response, ClientError>) -> Void
    ) throws(ClientError) {
        let version = try version(of: Request.self, atMost: limit)
        _ = try channel.send(
            request, version: version,
            .init(milliseconds: requestMilliseconds + patience, deadline: deadline)
        ) { answer in
            completion(Result { () throws(ClientError) in try read(answer.get(), version) })
        }
    }

    /// Like `send`, for a request that has no response (Produce with acks=0). It completes when the
    /// system has taken it.
    func post<Request: RequestMessage>(
        _ request: Request, atMost limit: Int16 = .max, by deadline: MonotonicTime,
        completion: @escaping @Sendable (Result<Void, ClientError>) -> Void
    ) throws(ClientError) {
        _ = try channel.send(
            request, version: try version(of: Request.self, atMost: limit), hasResponse: false,
            .init(milliseconds: requestMilliseconds, deadline: deadline)
        ) { completion($0.map { _ in }) }
    }

    private func read<Response: ResponseMessage>(
        _ answer: ByteReader, _ version: Int16
    ) throws(ClientError) -> Response {
        do throws(DecodeError) {
            var reader = answer
            let response = try Response(from: &reader, version: version)
            if response.throttleTimeMs > 0 {
                channel.throttle(
                    until: clock.monotonic().adding(milliseconds: Int64(response.throttleTimeMs)))
            }
            return response
        } catch {
            throw .malformed(request: Response.apiKey.name, address: address, error)
        }
    }

    /// It is not closed for being idle.
    func keepOpen() { channel.close(afterIdle: nil) }

    func close() { channel.close() }
    func close(because reason: String) { channel.close(because: reason) }
}
