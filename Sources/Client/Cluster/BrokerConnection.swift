internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// A connection to a broker of which it is known what the broker speaks.
struct BrokerConnection: Sendable {
    private let channel: RequestChannel
    private let versions: [APIKey: ClosedRange<Int16>]
    private let clock: any Clock
    /// The longest wait for an answer.
    private let requestMilliseconds: Int64
    /// Shortly before its login's session ends.
    private var replaceAt: MonotonicTime?

    var address: String { channel.address }
    /// Whether further requests may be given to it.
    var isUsable: Bool { !channel.isClosed && replaceAt.map { clock.monotonic() < $0 } ?? true }
    /// Whether the broker has answered more than ApiVersions.
    var hasServed: Bool { channel.hasServed }

    /// Connects, asks the broker for its APIs and their versions (KIP-35, KIP-511), and logs in.
    static func open(
        to endpoint: Endpoint, _ configuration: ClusterConfiguration, network: any Network,
        loop: any EventLoop, world: World, timeoutMilliseconds: Int64, latency: AverageMeter?
    ) async throws -> BrokerConnection {
        try await configuration.tokens?.prepare(
            network, loop, world.clock, timeoutMilliseconds: timeoutMilliseconds)
        let channel = try await RequestChannel.open(
            to: endpoint, clientID: configuration.clientID, tls: configuration.tls,
            network: network, loop: loop, timeoutMilliseconds: timeoutMilliseconds, latency: latency
        )
        do {
            let versions = try await negotiate(channel, timeoutMilliseconds)
            var connection = BrokerConnection(
                channel: channel, versions: versions, clock: world.clock,
                requestMilliseconds: configuration.requestMilliseconds)
            if let credentials = configuration.credentials {
                connection.replaceAt = try await connection.logIn(
                    credentials, world, timeout: timeoutMilliseconds)
            }
            return connection
        } catch {
            channel.close()
            throw error
        }
    }

    private static func negotiate(
        _ channel: RequestChannel, _ timeoutMilliseconds: Int64
    ) async throws -> [APIKey: ClosedRange<Int16>] {
        var request = ApiVersionsRequest()
        request.clientSoftwareName = "apus"
        request.clientSoftwareVersion = Release.version
        var version = ApiVersionsRequest.versions.upperBound
        while true {
            let answer = try await channel.exchange(
                request, version: version, timeoutMilliseconds: timeoutMilliseconds)
            let response = try decode(answer, version, channel.address)
            if response.errorCode == ErrorCode.unsupportedVersion.rawValue, version > 0 {
                // The layout was that of version 0, with what the broker does know; older ones than
                // Kafka 2.4 list nothing.
                let theirs = response.apiKeys.first { $0.apiKey == APIKey.apiVersions.rawValue }
                version = max(min(theirs?.maxVersion ?? 0, version - 1), 0)
                continue
            }
            if let error = ClientError(response.errorCode, "ApiVersions at \(channel.address)") {
                throw error
            }
            return ranges(response)
        }
    }

    private static func decode(
        _ answer: ByteReader, _ version: Int16, _ address: String
    ) throws -> ApiVersionsResponse {
        do throws(DecodeError) {
            var peek = answer
            let code = try peek.readInt16()
            let layout = code == ErrorCode.unsupportedVersion.rawValue ? 0 : version
            var reader = answer
            return try ApiVersionsResponse(from: &reader, version: layout)
        } catch {
            throw ClientError.malformed(request: "ApiVersions", address: address, error)
        }
    }

    private static func ranges(_ response: ApiVersionsResponse) -> [APIKey: ClosedRange<Int16>] {
        var ranges: [APIKey: ClosedRange<Int16>] = [:]
        for api in response.apiKeys where api.minVersion <= api.maxVersion {
            ranges[APIKey(rawValue: api.apiKey)] = api.minVersion...api.maxVersion
        }
        return ranges
    }

    // MARK: Requests

    func knows(_ api: APIKey) -> Bool { versions[api] != nil }

    /// The highest version that both know, not above `limit`.
    func version<Request: RequestMessage>(
        of _: Request.Type, atMost limit: Int16 = .max
    ) throws(ClientError) -> Int16 {
        let name = Request.apiKey.name
        guard let theirs = versions[Request.apiKey] else {
            throw ClientError.unsupported(
                request: name, address: address, reason: "it does not support this API")
        }
        let ours = Request.versions
        let version = min(theirs.upperBound, ours.upperBound, limit)
        guard version >= max(theirs.lowerBound, ours.lowerBound) else {
            throw ClientError.unsupported(
                request: name, address: address,
                reason: "it supports versions \(theirs), and this client \(ours)"
                    + (limit == .max ? "" : " up to \(limit)"))
        }
        return version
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

    func close() { channel.close() }

    /// Closes it once the requests under way are answered.
    func retire() { channel.retire() }
}
