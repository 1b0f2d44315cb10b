internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Carries this node's requests, and those of its clients, to the active controller: in this process or
/// in another.
///
/// Where there is none at the moment, or it cannot be reached, a request waits and tries again, for
/// as long as it may. A request whose answer was lost may be carried out twice; the second
/// answer then says what the first one did, as in Kafka.
///
/// `@unchecked Sendable`: what changes is touched on the quorum's loop only.
final class ControllerChannel: ControllerAccess, @unchecked Sendable {
    private static let pauses: ClosedRange<Int64> = 10...1000

    private let local: ControllerDriver
    private let quorum: QuorumDriver
    private let peers: QuorumPeers
    /// To the controller that was asked last.
    private var link: PeerLink?

    private var loop: any EventLoop { quorum.loop }

    init(local: ControllerDriver, quorum: QuorumDriver, peers: QuorumPeers) {
        self.local = local
        self.quorum = quorum
        self.peers = peers
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func call<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        loop.execute { [self] in
            let deadline = loop.now.adding(milliseconds: request.limitMilliseconds)
            attempt(
                Attempt(request: request, origin: origin, deadline: deadline, answer: answer),
                pause: Self.pauses.lowerBound)
        }
    }

    private struct Attempt<Request: ControllerRequest>: Sendable {
        let request: Request
        let origin: RequestOrigin
        let deadline: MonotonicTime
        let answer: @Sendable (Result<Request.Response, Refusal>) -> Void
    }

    private func attempt<Request>(_ attempt: Attempt<Request>, pause: Int64) {
        let retry: @Sendable (Refusal) -> Void = { [self] refusal in
            loop.execute { [self] in tryAgain(attempt, after: pause, refusal) }
        }
        if case .leader = quorum.machine.role {
            use(nil)
            return local.call(attempt.request, from: attempt.origin) { result in
                if case .failure(let refusal) = result, refusal.code == .notController {
                    retry(refusal)
                } else {
                    attempt.answer(result)
                }
            }
        }
        guard let leader = quorum.machine.knownLeader, let link = peers.link(to: leader) else {
            return retry(Refusal(.notController, "no active controller is known"))
        }
        use(link)
        // Not the limit that a client gives: its end would have the requests of others carried out twice.
        let time = Request.answerMilliseconds
        let received: (Result<Request.Response, PeerFailure>) -> Void = { result in
            switch result {
            case .success(let response) where response.isOfNoController:
                retry(Refusal(.notController, "node \(leader.id) is not the active controller"))
            case .success(let response): attempt.answer(.success(response))
            case .failure(.unsupported(let reason)):
                attempt.answer(.failure(Refusal(.unsupportedVersion, reason)))
            case .failure(let reason):
                retry(Refusal(.requestTimedOut, "controller \(leader.id): \(reason)"))
            }
        }
        if let client = attempt.origin.client {
            link.call(
                EnvelopeRequest(
                    around: attempt.request, version: attempt.origin.version, of: client),
                within: time
            ) { result in
                received(result.flatMap { $0.content(version: attempt.origin.version) })
            }
        } else {
            link.call(attempt.request, within: time, received)
        }
    }

    /// Who waits for a controller that is silent, but not gone, asks its successor.
    private func use(_ next: PeerLink?) {
        let last = link
        link = next
        if let last, last !== next { last.close() }
    }

    private func tryAgain<Request>(
        _ attempt: Attempt<Request>, after pause: Int64, _ refusal: Refusal
    ) {
        let time = loop.now.adding(milliseconds: pause)
        if time >= attempt.deadline {
            return attempt.answer(.failure(Refusal(.requestTimedOut, refusal.message)))
        }
        _ = loop.schedule(at: time) { [self] in
            self.attempt(attempt, pause: min(2 * pause, Self.pauses.upperBound))
        }
    }
}

extension ResponseMessage {
    /// Some part of it says that the node that was asked is not the active controller.
    fileprivate var isOfNoController: Bool {
        var isFound = false
        forEachErrorCode(version: Self.versions.upperBound) { code in
            if code == ErrorCode.notController.rawValue { isFound = true }
        }
        return isFound
    }
}
