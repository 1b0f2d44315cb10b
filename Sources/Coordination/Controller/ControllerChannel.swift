internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
package import ApusWireProtocol

/// Carries this node's requests, and those of its clients, to the active controller: in this process or
/// in another.
///
/// Where there is none at the moment, or it cannot be reached, a request waits and tries again, for
/// as long as it may. A request whose response was lost is sent again. A client's request carries a
/// `Forwarding`, by which the controller gives it the result of the first attempt.
package final class ControllerChannel: ControllerAccess, Sendable {
    private final class State {
        /// To the controller that was asked last.
        var link: PeerLink?
        let leaderCheck: Alarm

        init(in scope: Scope) { leaderCheck = Alarm(in: scope) }
    }

    /// Between two checks whether the controller that owes a response has a successor.
    private static let leaderCheckMilliseconds: Int64 = 100

    private let local: ControllerDriver
    private let quorum: QuorumDriver
    private let peers: QuorumPeers
    private let feed: MetadataFeed
    private let scope: Scope
    private let bound: LoopBound<State>

    private var loop: any EventLoop { quorum.loop }
    private var state: State { bound.value }

    package init(
        local: ControllerDriver, quorum: QuorumDriver, peers: QuorumPeers, feed: MetadataFeed
    ) {
        self.local = local
        self.quorum = quorum
        self.peers = peers
        self.feed = feed
        scope = Scope(on: quorum.loop)
        bound = LoopBound(State(in: scope), on: quorum.loop)
    }

    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    package func call<Request: ControllerRequest>(
        _ request: Request, from origin: RequestOrigin,
        _ answer: @escaping @Sendable (Result<Request.Response, Refusal>) -> Void
    ) {
        loop.execute { [self] in
            let deadline = loop.now.adding(milliseconds: request.limitMilliseconds)
            var first = Attempt(
                request: request, origin: origin, deadline: deadline, answer: answer)
            if origin.isClient {
                first.origin.forwarding = Forwarding(id: quorum.log.world.random.next())
                first.targets = request.targets(in: feed.newest)
            }
            attempt(first)
        }
    }

    private struct Attempt<Request: ControllerRequest>: Sendable {
        let request: Request
        var origin: RequestOrigin
        let deadline: MonotonicTime
        let answer: @Sendable (Result<Request.Response, Refusal>) -> Void
        var targets: [ExactString: UUID128] = [:]
        var backoff = Backoff(10...1000)

        /// The attempt after one that may have been carried out.
        var repeated: Attempt {
            var next = self
            next.origin.forwarding?.targets = targets
            return next
        }
    }

    private func attempt<Request>(_ attempt: Attempt<Request>) {
        let request = attempt.request
        let origin = attempt.origin
        let retry: @Sendable (Refusal) -> Void = { [self] refusal in
            loop.execute { [self] in tryAgain(attempt.repeated, refusal) }
        }
        let succeed: @Sendable (Request.Response) -> Void = { attempt.answer(.success($0)) }
        if case .leader = quorum.machine.role {
            use(nil)
            return local.call(request, from: origin) { [self] result in
                switch result {
                // A client that creates or deletes partitions finds this node's logs so. Forwarded requests do not
                // wait, because their connection also carries changes of in-sync sets.
                case .success(let response) where Request.firstThrottledVersion != nil:
                    // An embedded node has a deadline of its own, and does not repeat an append.
                    guard origin.isClient else { return feed.whenLogsMatch { succeed(response) } }
                    // A client gives up at its timeout, so the response leaves a tenth earlier.
                    let end = attempt.deadline.adding(milliseconds: -request.limitMilliseconds / 10)
                    whenLogsMatch(orAt: end) { succeed(response) }
                case .success(let response): succeed(response)
                case .failure(let refusal) where refusal.code == .notController: retry(refusal)
                case .failure: attempt.answer(result)
                }
            }
        }
        guard let leader = quorum.activeController, let link = peers.link(to: leader) else {
            let refusal = Refusal(.notController, "no active controller is known")
            return tryAgain(attempt, refusal)
        }
        use(link)
        // Not the limit that a client gives: its end would have the requests of others carried out twice.
        let time = Request.answerMilliseconds
        let received: (Result<Request.Response, PeerFailure>) -> Void = { [self] result in
            watchLeader()
            switch result {
            case .success(let response) where response.isOfNoController:
                retry(Refusal(.notController, "node \(leader.id) is not the active controller"))
            case .success(let response): succeed(response)
            case .failure(.unsupported(let reason)):
                attempt.answer(.failure(Refusal(.unsupportedVersion, reason)))
            case .failure(let reason):
                retry(Refusal(.requestTimedOut, "controller \(leader.id): \(reason)"))
            }
        }
        if let client = origin.client {
            let envelope = EnvelopeRequest(
                around: request, version: origin.version, of: client, forwarding: origin.forwarding)
            link.call(envelope, within: time) { result in
                received(result.flatMap { $0.content(version: origin.version) })
            }
        } else {
            link.call(request, within: time, received)
        }
        watchLeader()
    }

    /// Calls `body` once, when this node has created and deleted its logs, or at `end`. From any thread.
    private func whenLogsMatch(orAt end: MonotonicTime, _ body: @escaping @Sendable () -> Void) {
        let once = Once(body)
        feed.whenLogsMatch(once.run)
        loop.execute { [self] in
            let timer = loop.schedule(at: end) { once.run() }
            feed.whenLogsMatch { [loop] in loop.execute { loop.cancel(timer) } }
        }
    }

    /// Requests that wait for a controller that is silent, but not gone, move on to its successor.
    private func use(_ next: PeerLink?) {
        if let last = exchange(&state.link, with: next), last !== next { last.close() }
    }

    /// Keeps a timer running for as long as requests wait on the link. There may be no further request
    /// that would notice a new controller.
    private func watchLeader() {
        guard state.link?.isIdle == false else { return state.leaderCheck.cancel() }
        if state.leaderCheck.isSet { return }
        state.leaderCheck.set(after: Self.leaderCheckMilliseconds) { [self] in checkLeader() }
    }

    private func checkLeader() {
        if case .leader = quorum.machine.role {
            use(nil)
        } else if let next = quorum.activeController.flatMap({ peers.link(to: $0) }) {
            use(next)
        }
        watchLeader()
    }

    private func tryAgain<Request>(_ attempt: Attempt<Request>, _ refusal: Refusal) {
        var attempt = attempt
        let time = loop.now.adding(milliseconds: attempt.backoff.next())
        if time >= attempt.deadline {
            return attempt.answer(.failure(Refusal(.requestTimedOut, refusal.message)))
        }
        scope.schedule(at: time) { [self] in self.attempt(attempt) }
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
