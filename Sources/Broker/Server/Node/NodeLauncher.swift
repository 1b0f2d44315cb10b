internal import ApusNetworking
package import ApusPrimitives
internal import ApusRequests
package import ApusSettings

/// Starts a node on this machine's sockets, for a daemon or inside a program.
///
/// It changes nothing that belongs to the whole process. Signals, limits and the allocator are left to the daemons.
package struct NodeLauncher {
    private let configuration: BrokerConfiguration
    /// The memory that a broker may use for its clients; nil for a controller without a broker.
    package let memoryBytes: Int?

    package init(_ configuration: BrokerConfiguration) {
        self.configuration = configuration
        memoryBytes =
            configuration.roles.contains(.broker)
            ? configuration.memoryMax ?? PosixProcess.memoryLimit() / 2 : nil
    }

    /// Blocks until the node serves. If it throws, nothing is left running.
    ///
    /// - Parameter failed: called, from any thread, when the node cannot go on. A start that is under way
    ///   then throws. A node that has started must be stopped by the caller.
    package func start(
        in world: World, interruption: StartInterruption = StartInterruption(),
        failed: @escaping @Sendable (String) -> Void
    ) throws(StartError) -> any RunningNode {
        let fail: @Sendable (String) -> Void = { reason in
            failed(reason)
            interruption.interrupt(with: .metadata(reason))
        }
        guard let memoryBytes else {
            // It serves no clients; other nodes have a loop of their own.
            return try withNetwork(loops: 1, world) { (network) throws(StartError) in
                try ControllerNode(
                    configuration, world: world, network: network, interruption: interruption,
                    failed: fail)
            }
        }
        let limits = ConnectionLimits(configuration)
        let memory = MemoryShares(configuration, of: memoryBytes)
        let loops = configuration.networkThreads ?? PosixProcess.processorCount
        let turn = configuration.layers.values.optionalInt64("internal.network.turn.ms")
        return try withNetwork(
            loops: loops, world, limits, memory.network, turnMilliseconds: turn.map { Int($0) }
        ) {
            (network) throws(StartError) in
            try Broker.start(
                configuration, world: world, network: network, connectionLimits: limits,
                memory: memory, interruption: interruption, failed: fail)
        }
    }

    /// Creates the event loops for `start`, and shuts them down if it throws.
    private func withNetwork(
        loops: Int, _ world: World, _ limits: ConnectionLimits = ConnectionLimits(),
        _ memory: NetworkMemory = NetworkMemory(), turnMilliseconds: Int? = nil,
        start: (any Network) throws(StartError) -> any RunningNode
    ) throws(StartError) -> any RunningNode {
        let network: EventLoopGroup
        do throws(NetworkError) {
            network = try EventLoopGroup(
                count: loops, world: world, limits: limits, memory: memory,
                turnMilliseconds: turnMilliseconds)
        } catch {
            throw StartError(error)
        }
        do throws(StartError) {
            return try start(network)
        } catch {
            network.shutdown(drainMilliseconds: 0)
            throw error
        }
    }
}
