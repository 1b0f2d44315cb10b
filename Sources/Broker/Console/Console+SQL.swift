package import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// The requests to the SQL gateway, whose responses flow.
extension Console {
    /// From the head of a request to the end of its body.
    private static let bodyMilliseconds: Int64 = 10_000

    package func takeOver(_ head: HTTPRequest) -> ((HTTPExchange) -> Void)? {
        guard let route = SQLRelay.Route(rawValue: head.path) else { return nil }
        return { [self] exchange in
            do throws(HTTPRefusal) {
                try relay(route, exchange)
            } catch {
                exchange.respond(Reply(error).response)
            }
        }
    }

    private func relay(_ route: SQLRelay.Route, _ exchange: HTTPExchange) throws(HTTPRefusal) {
        let address = exchange.connection.peerAddress
        try settings.checkSource(of: exchange.request, from: address)
        let session = try admit(exchange.request, from: address)
        if route == .connectors { try settings.requireWritable() }
        guard let sql = settings.sql else {
            throw HTTPRefusal(
                .notFound, "To run SQL, set console.sql.url to one of gatewayd's sql.listeners.")
        }
        let leavePlace = try takePlace(on: route)
        let isAdmitted: @Sendable () -> Bool = { [self] in
            session == nil || (try? admit(exchange.request, from: address)) != nil
        }
        let deadline = world.clock.monotonic().adding(milliseconds: Self.bodyMilliseconds)
        collect(exchange, until: deadline) { [self] body in
            do throws(HTTPRefusal) {
                let call = try sql.call(
                    route, body.get(), for: session, isWritable: settings.isWritable)
                sql.pass(
                    call, to: exchange, hasUser: session?.user != nil, while: isAdmitted,
                    done: leavePlace)
            } catch {
                leavePlace()
                exchange.respond(Reply(error).response)
            }
        }
    }

    /// Returns the function that gives the place back.
    private func takePlace(on route: SQLRelay.Route) throws(HTTPRefusal) -> @Sendable () -> Void {
        let isTaken = sqlUnderWay.withLock {
            if $0[route, default: 0] == SQLRelay.requestLimit { return false }
            $0[route, default: 0] += 1
            return true
        }
        guard isTaken else {
            throw HTTPRefusal(
                .unavailable,
                "The console runs \(SQLRelay.requestLimit) queries already. Stop one, or use apus sql."
            )
        }
        return { [self] in sqlUnderWay.withLock { $0[route, default: 0] -= 1 } }
    }

    /// Reads the body of a request, within the limit that other requests have.
    private func collect(
        _ open: HTTPExchange, until deadline: MonotonicTime, into body: BodySoFar = BodySoFar(),
        _ completion: @escaping @Sendable (Result<Bytes, HTTPRefusal>) -> Void
    ) {
        let left = max(deadline.milliseconds(since: world.clock.monotonic()), 0)
        open.read(withinMilliseconds: left) { [self] result in
            switch result {
            case .failure(let refusal): completion(.failure(refusal))
            case .success(nil): completion(.success(Bytes(body.bytes.withLock { $0 })))
            case .success(let piece?):
                guard piece.count <= Self.bodyLimit - body.bytes.withLock({ $0.count }) else {
                    return completion(.failure(.bodyTooLong(limit: Self.bodyLimit)))
                }
                body.bytes.withLock { $0 += piece.array }
                collect(open, until: deadline, into: body, completion)
            }
        }
    }
}

private final class BodySoFar: Sendable {
    let bytes = Mutex<[UInt8]>([])
}
