package import ApusNetworking
package import ApusPrimitives
package import ApusWireProtocol

/// A request of this process that is ready to be sent.
package struct LocalCall: Sendable {
    /// Only queues the request.
    package let start: @Sendable () -> Void
    /// Gives the request up, as a client does that disconnects.
    package let cancel: @Sendable () -> Void

    package init(
        start: @escaping @Sendable () -> Void, cancel: @escaping @Sendable () -> Void = {}
    ) {
        self.start = start
        self.cancel = cancel
    }
}

/// Passes requests of this process to this broker's handlers without a socket.
package struct LocalRoute: Sendable {
    private let router: RequestRouter
    private let loop: any EventLoop
    private let listener: String
    private let world: World
    private let lane: BackgroundLane

    /// Responses of up to so many bytes are decoded on the loop.
    private static let shortResponse = 4096
    private static let retryMilliseconds: Int64 = 10

    /// - Parameters:
    ///   - loop: the one that `router` belongs to.
    ///   - listener: the one whose addresses responses name.
    ///   - lane: decodes responses that are long or have records to be read from disk.
    package init(
        _ router: RequestRouter, on loop: any EventLoop, listener: String, world: World,
        lane: BackgroundLane
    ) {
        self.router = router
        self.loop = loop
        self.listener = listener
        self.world = world
        self.lane = lane
    }

    /// For a request without a user.
    ///
    /// - Parameter carriedOut: called once after `start`, on the loop, when no later request can pass this one.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func prepare<Request: RequestMessage>(
        _ request: Request, version: Int16, clientID: String,
        carriedOut: (@Sendable () -> Void)? = nil,
        answer: @escaping @Sendable (Request.Response?) -> Void
    ) -> LocalCall {
        let head = RequestHead(
            apiKey: Request.apiKey, version: version, correlationID: 0, clientID: clientID)
        return prepare(request, head, from: "127.0.0.1", carriedOut: carriedOut, answer: answer)
    }

    /// - Parameter answer: called once after `start`, on any thread; with nil if there is no response.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func prepare<Request: RequestMessage>(
        _ request: Request, _ head: RequestHead, from address: String,
        carriedOut: (@Sendable () -> Void)? = nil,
        answer: @escaping @Sendable (Request.Response?) -> Void
    ) -> LocalCall {
        let payloads = request.frame(
            version: head.version, correlationID: 0, clientID: head.clientID)
        guard let frame = payloads.flatMap(Self.content) else {
            return LocalCall(start: {
                loop.execute {
                    carriedOut?()
                    answer(nil)
                }
            })
        }
        let connection = LocalConnection(
            id: world.random.next(), on: loop, from: address, listener: listener
        ) { [self] payloads in
            let decode: @Sendable () -> Void = {
                var reader = ByteReader(Self.content(payloads) ?? .empty)
                let header = try? ResponseHeader(
                    from: &reader, apiKey: head.apiKey, apiVersion: head.version)
                answer(
                    header == nil
                        ? nil : try? Request.Response(from: &reader, version: head.version))
            }
            if Self.isShort(payloads) { decode() } else { submit(decode) }
        }
        return LocalCall(
            start: {
                loop.execute {
                    router.serve(frame, on: connection, as: head.principal)
                    if let carriedOut { connection.whenCarriedOut(carriedOut) }
                }
            },
            cancel: { connection.close("the request was given up") })
    }

    /// Waits while the lane is full. Each caller has one request at a time, which bounds what waits.
    private func submit(_ job: @escaping @Sendable () -> Void) {
        if world.background.submit(to: lane, job) { return }
        loop.execute {
            _ = loop.schedule(at: loop.now.adding(milliseconds: Self.retryMilliseconds)) {
                submit(job)
            }
        }
    }

    private static func isShort(_ payloads: [Payload]) -> Bool {
        var count = 0
        for payload in payloads {
            guard case .bytes(let bytes) = payload else { return false }
            count += bytes.count
        }
        return count <= shortResponse
    }

    /// A frame without its length, in one piece. Reads the records in it from their files.
    private static func content(_ payloads: [Payload]) -> Bytes? {
        var queue = WriteQueue()
        queue.append(payloads)
        guard let frame = try? queue.take(upTo: queue.count), frame.count >= 4 else { return nil }
        return frame.slice(4..<frame.count)
    }
}
