internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusWireProtocol

/// An admitted request: who asks, and where the answer goes.
struct ConsoleCall: Sendable {
    let backend: any ConsoleBackend
    let world: World
    let user: String?
    /// What the schema registry knows the user by.
    let registryToken: Secret?
    let address: String
    let reply: @Sendable (Reply) -> Void

    /// Runs `step` off the loops. It either sees to the reply or throws.
    func inLane(_ step: @escaping @Sendable () throws -> Void) {
        let isTaken = world.background.submit(to: .requests) {
            do {
                try step()
            } catch {
                reply(
                    Reply(
                        error as? HTTPRefusal
                            ?? HTTPRefusal(.badRequest, "Cannot be read: \(error).")))
            }
        }
        if !isTaken { reply(.busy) }
    }

    /// Asks a broker with the caller's rights, and goes on in the lane.
    func ask<Request: RequestMessage>(
        _ request: Request, version: Int16, of broker: BrokerID?,
        then step: @escaping @Sendable (Request.Response) throws -> Void
    ) {
        backend.ask(request, version: version, of: broker, as: user, from: address) { response in
            inLane {
                guard let response else {
                    let who = broker.map { "Broker \($0)" } ?? "The broker"
                    throw HTTPRefusal(
                        .unavailable, "\(who) did not respond. Check that it is running.")
                }
                try step(response)
            }
        }
    }
}

/// Throws what a Kafka error code means; nil stands for a part that a response lacks.
func requireSuccess(_ code: Int16?) throws(HTTPRefusal) {
    if code == 0 { return }
    let error = code.flatMap(ErrorCode.init(rawValue:)) ?? .unknownServerError
    throw HTTPRefusal(
        error.isRetriable ? .unavailable : .badRequest, "\(error.name): \(error.message)")
}
