internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusSecurity
internal import ApusSettings
internal import LogCore

/// The thread that starts an embedded node, sleeps while it serves, and stops it. Starting and stopping
/// block, so they cannot run on a task.
///
/// States: *starting*, *serving*, *stopping*, *stopped*. A request to stop and a failure of the node both
/// interrupt a start and wake the thread. Whoever waits is resumed after the node has been released.
final class NodeThread: Sendable {
    /// What a node that has started says about itself.
    struct Identity: Sendable {
        let id: Int
        let clusterID: String
        let address: String
        /// The name of the `security.protocol` at that address.
        let securityProtocol: String?
    }

    private struct State {
        var directory: TemporaryDirectory?
        /// Why the node cannot go on.
        var failure: NodeError?
        /// Whether the stop was clean; nil until it is over.
        var isClean: Bool?
        var waiters: [CheckedContinuation<Bool, Never>] = []
    }

    let calls = BrokerCalls()
    private let state: Guarded<State>
    private let interruption = StartInterruption()
    private let wakeUp = WakeUp()

    init(keeping directory: TemporaryDirectory?) { state = Guarded(State(directory: directory)) }

    /// Called once.
    func start(_ settings: [String: String], _ options: Node.Options) async throws -> Identity {
        try Task.checkCancellation()
        let result: Result<Identity, NodeError> = await withTaskCancellationHandler {
            await withCheckedContinuation { started in
                do throws(PosixThread.Refused) {
                    try PosixThread(name: "node") { [self] in
                        run(settings, options) { started.resume(returning: $0) }
                    }.detach()
                } catch {
                    finish(isClean: true)
                    let text = "cannot start a thread: \(error.reason)"
                    started.resume(returning: .failure(NodeError(.cannotStart, text)))
                }
            }
        } onCancel: {
            requestStop()
        }
        if Task.isCancelled {
            _ = await stop()
            throw CancellationError()
        }
        return try result.get()
    }

    func requestStop() {
        interruption.interrupt(with: .cutShort)
        wakeUp.wake()
    }

    /// Returns whether the stop was clean.
    func stop() async -> Bool {
        requestStop()
        return await withCheckedContinuation { waiter in
            let isClean = state.withLock { state in
                if state.isClean == nil { state.waiters.append(waiter) }
                return state.isClean
            }
            if let isClean { waiter.resume(returning: isClean) }
        }
    }

    private func run(
        _ settings: [String: String], _ options: Node.Options,
        started: (Result<Identity, NodeError>) -> Void
    ) {
        let log = MessageLog(handler: options.onMessage)
        do throws(NodeError) {
            let isClean = try serve(settings, log) { started(.success($0)) }
            let failure = state.withLock { $0.failure }
            if let failure { log(.error, "stopped: \(failure)") }
            finish(isClean: isClean)
            if let failure { options.onFailure?(failure) }
        } catch {
            finish(isClean: true)
            started(.failure(error))
        }
    }

    /// The node, from its start to its stop. Returns whether the stop was clean.
    private func serve(
        _ settings: [String: String], _ log: MessageLog, started: (Identity) -> Void
    ) throws(NodeError) -> Bool {
        let configuration = try Self.load(settings, log)
        // A Mac starts a program with 256, which is too few for several nodes.
        if PosixFileSystem().descriptorLimit <= 256 { PosixProcess.raiseDescriptorLimit() }
        let node: any RunningNode
        do throws(StartError) {
            node = try NodeLauncher(configuration).start(
                in: .posix(log: log), interruption: interruption
            ) { [weak self] in self?.fail($0) }
        } catch {
            throw NodeError(error)
        }
        let broker = node as? Broker
        calls.open(broker.map(LocalBroker.init))
        let advertised = configuration.advertisedListeners(at: node.listeners.map(\.port)).first
        log(.info, "listening on \(node.listeners.map(\.description).joined(separator: ","))")
        started(
            Identity(
                id: Int(node.nodeID.rawValue), clusterID: node.clusterID,
                address: advertised?.address ?? "",
                securityProtocol: advertised.map {
                    configuration.addresses.securityProtocol(of: $0.name).name
                }))
        wakeUp.sleep()
        calls.close(state.withLock { $0.failure } ?? NodeError(.stopped, "the node was stopped"))
        return node.stop()
    }

    private static func load(
        _ settings: [String: String], _ log: MessageLog
    ) throws(NodeError) -> BrokerConfiguration {
        do throws(ConfigurationProblems) {
            // The program's topics and disk are its own, so it gets another topic only if it asks.
            let given = settings.merging(["audit.topic.enable": "false"]) { own, _ in own }
            let (configuration, warnings) = try ConfigurationLoader.load(
                given, hostName: PosixProcess.hostName() ?? "localhost")
            for warning in warnings { log(.warn, warning) }
            return configuration
        } catch {
            throw NodeError(.invalidSettings, error.lines.joined(separator: "; "))
        }
    }

    private func fail(_ reason: String) {
        state.withLock { $0.failure = $0.failure ?? NodeError(.failed, reason) }
        wakeUp.wake()
    }

    private func finish(isClean: Bool) {
        // Released outside the lock, and before anybody is resumed: this deletes it.
        withExtendedLifetime(state.withLock { $0.directory.take() }) {}
        let waiters = state.withLock { state in
            state.isClean = isClean
            return exchange(&state.waiters, with: [])
        }
        for waiter in waiters { waiter.resume(returning: isClean) }
    }
}

extension ListenerAddress {
    /// As `bootstrap.servers` has it.
    fileprivate var address: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}
