internal import ApusClient
internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives

/// A request whose body or response flows, for the task that serves it. Each wait ends when the task is cancelled.
struct OpenRequest: Sendable {
    /// For a body that is collected, from its first byte to its last.
    private static let bodyMilliseconds: Int64 = 60_000

    let exchange: HTTPExchange
    /// Adds the fields that every response has, and counts it.
    let finish: @Sendable (HTTPResponse) -> HTTPResponse

    var head: HTTPRequest { exchange.request }

    /// The next piece of the body, or nil at its end.
    func read(withinMilliseconds limit: Int64) async throws -> Bytes? {
        let piece = Promise<Bytes?>()
        exchange.read(withinMilliseconds: limit) { piece.finish($0.mapError { $0 }) }
        return try await piece.value
    }

    /// The request with all of its body.
    func collect(limit: Int, memory: Allowance.Share, clock: any Clock) async throws -> HTTPRequest
    {
        guard head.bodyLength ?? 0 <= limit else { throw HTTPRefusal.bodyTooLong(limit: limit) }
        let deadline = clock.monotonic().adding(milliseconds: Self.bodyMilliseconds)
        var body = ByteWriter()
        while let piece = try await read(
            withinMilliseconds: max(deadline.milliseconds(since: clock.monotonic()), 0))
        {
            guard piece.count <= limit - body.count else {
                throw HTTPRefusal.bodyTooLong(limit: limit)
            }
            try memory.grow(by: piece.count)
            body.write(raw: piece)
        }
        var request = head
        request.body = body.finish()
        return request
    }

    func respond(_ response: HTTPResponse) { exchange.respond(finish(response)) }

    /// Sends the head of a response that comes in pieces.
    func begin(contentType: String) {
        var response = HTTPResponse(.ok, contentType: contentType)
        // Otherwise nginx holds the pieces back.
        response.fields = ["X-Accel-Buffering: no"]
        exchange.begin(finish(response))
    }

    /// Sends a response in pieces. If `body` throws, its error is the last piece.
    func flow(
        contentType: String, lastPiece: (RegistryError) -> Bytes, _ body: () async throws -> Void
    ) async {
        begin(contentType: contentType)
        do { try await body() } catch {
            exchange.write(lastPiece(RegistryError(answering: error))) { _ in }
        }
        exchange.end()
    }

    /// Returns when the piece has left. Throws if the peer has.
    func write(_ piece: Bytes) async throws {
        let sent = Promise<Void>()
        exchange.write(piece) { sent.finish($0 ? .success(()) : .failure(CancellationError())) }
        try await sent.value
    }
}
