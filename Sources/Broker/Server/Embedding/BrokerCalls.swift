internal import ApusCoordination
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// The parts of a running broker that its program uses. ACLs and quotas do not apply to the program.
struct LocalBroker: Sendable {
    let view: CurrentView
    let controller: any ControllerAccess
    /// nil without a bucket.
    let archives: ArchiveService?
    /// One for each event loop.
    let routes: [LocalRoute]

    init(_ broker: Broker) {
        let view = broker.view
        self.view = view
        (controller, archives) = (broker.member.channel, broker.archives)
        routes = broker.network.loops.enumerated().map { number, loop in
            LocalRoute(
                broker.routers[number].unrestricted(),
                on: loop, listener: view.now.settings.interBrokerListenerName,
                // Threads inherit their priority, and resuming a task may start one for the program.
                world: broker.storage.world, lane: .loading)
        }
    }
}

/// Turns a program's requests to its broker into `async` calls.
///
/// Each call ends once: with its response, when its task is cancelled, or when the node stops. There is one
/// entry for each suspended task, and nothing else is queued.
final class BrokerCalls: Sendable {
    private struct Waiter {
        let cancel: @Sendable () -> Void
        let fail: @Sendable (any Error) -> Void
    }

    private struct State {
        var broker: Result<LocalBroker, NodeError> = .failure(
            NodeError(.rejected, "this node is a controller without a broker"))
        var isOpen = false
        var waiters: [UInt64: Waiter] = [:]
    }

    private let state = Guarded(State(), rank: .branch)
    private let nextID = Atomic<UInt64>(0)
    private let order = CallOrder()

    var isOpen: Bool { state.withLock { $0.isOpen } }

    var broker: LocalBroker {
        get throws(NodeError) { try state.withLock { $0.broker }.get() }
    }

    /// - Parameter broker: nil for a controller without one.
    func open(_ broker: LocalBroker?) {
        state.withLock { state in
            state.isOpen = true
            if let broker { state.broker = .success(broker) }
        }
    }

    /// Fails the calls that wait, and all later ones.
    func close(_ error: NodeError) {
        let waiters = state.withLock { state in
            (state.broker, state.isOpen) = (.failure(error), false)
            return exchange(&state.waiters, with: [:])
        }
        for waiter in waiters.values {
            waiter.cancel()
            waiter.fail(error)
        }
    }

    /// Sends a request to this broker's handlers.
    ///
    /// - Parameters:
    ///   - affinity: chooses the event loop. Not negative.
    ///   - partition: the request is carried out after all earlier ones that name it here.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    nonisolated(nonsending) func send<Request: RequestMessage>(
        _ request: Request, version: Int16, affinity: Int, inOrderOf partition: String? = nil
    ) async throws -> Request.Response {
        let response: Request.Response? = try await call { broker, answer in
            let route = broker.routes[affinity % broker.routes.count]
            return order.call(in: partition) { carriedOut in
                route.prepare(
                    request, version: version, clientID: "apus-embedded", carriedOut: carriedOut,
                    answer: answer)
            }
        }
        guard let response else {
            throw NodeError(.rejected, "the node could not serve a \(Request.apiKey) request")
        }
        return response
    }

    /// Starts what `prepare` returns before it first suspends, and waits for its result.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    nonisolated(nonsending) func call<Value: Sendable>(
        _ prepare: (LocalBroker, @escaping @Sendable (Value) -> Void) -> LocalCall
    ) async throws -> Value {
        let id = nextID.add(1, ordering: .relaxed).newValue
        let (results, result) = AsyncThrowingStream<Value, any Error>.makeStream()
        let call = prepare(try broker) { [self] value in
            if remove(id) != nil { result.yield(value) }
        }
        try start(call, id) { result.finish(throwing: $0) }
        for try await value in results { return value }
        remove(id)?.cancel()
        throw CancellationError()
    }

    /// Starts the call under the lock, so that its cancellation is queued after it.
    private func start(
        _ call: LocalCall, _ id: UInt64, fail: @escaping @Sendable (any Error) -> Void
    ) throws {
        try state.withLock { state in
            try Task.checkCancellation()
            _ = try state.broker.get()
            state.waiters[id] = Waiter(cancel: call.cancel, fail: fail)
            call.start()
        }
    }

    private func remove(_ id: UInt64) -> Waiter? {
        state.withLock { $0.waiters.removeValue(forKey: id) }
    }

    /// Waits before something is tried again that depends on new metadata.
    static func pause() async throws { try await Task.sleep(for: .milliseconds(20)) }
}
