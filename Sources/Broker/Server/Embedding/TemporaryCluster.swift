internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication

/// A cluster for a test, inside this program and on free loopback ports. Each node is a broker and a controller.
/// Its data is deleted when it stops.
///
///     let cluster = try await TemporaryCluster.start(nodes: 3)
///     await cluster.nodes[0].stop()
///     try await cluster.restart(cluster.nodes[0])
///     await cluster.stop()
public final class TemporaryCluster: Sendable {
    private struct State {
        var nodes: [Node] = []
        /// nil after `stop`.
        var directory: TemporaryDirectory?
    }

    private let state: Guarded<State>
    /// Of each node, in the order of their ids.
    private let settings: [[String: String]]
    private let options: Node.Options

    private init(count: Int, _ given: [String: String], _ options: Node.Options) throws {
        let directory = try TemporaryDirectory()
        let ports = try (0..<count).map { _ in try LoopbackPort.free() }
        let voters = ports.enumerated().map { "\($0 + 1)@127.0.0.1:\($1)" }.joined(separator: ",")
        settings = ports.enumerated().map { index, port in
            var settings = directory.settings(ofNode: index + 1)
            settings["listeners"] = "PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:\(port)"
            settings["controller.listener.names"] = "CONTROLLER"
            settings["controller.quorum.voters"] = voters
            // A test that stalls, on a busy machine or in a debugger, should keep its leaders.
            settings["broker.session.timeout.ms"] = "9000"
            return settings.merging(given) { $1 }
        }
        self.options = options
        state = Guarded(State(directory: directory))
    }

    /// Starts a cluster, and returns when each node knows all the others. New topics have up to three replicas.
    ///
    /// - Parameters:
    ///   - count: the number of nodes, from 1 to 9. Their ids start at 1.
    ///   - settings: for every node; they override the defaults.
    ///   - options: for every node. Each message starts with its node's id.
    public static func start(
        nodes count: Int = 3, settings: [String: String] = [:],
        options: Node.Options = Node.Options()
    ) async throws -> TemporaryCluster {
        guard (1...9).contains(count) else {
            throw NodeError(.invalidSettings, "a temporary cluster has 1 to 9 nodes, not \(count)")
        }
        var attemptsLeft = 3
        while true {
            let cluster = try TemporaryCluster(count: count, settings, options)
            do {
                try await cluster.startAll()
                return cluster
            } catch {
                await cluster.stop()
                // Another process may have taken a port since it was found free.
                attemptsLeft -= 1
                guard attemptsLeft > 0, (error as? NodeError)?.isOfNetwork == true else {
                    throw error
                }
            }
        }
    }

    /// All nodes in the order of their ids, including those that are stopped.
    public var nodes: [Node] { state.withLock { $0.nodes } }

    /// The addresses of the nodes that are running, for the `bootstrap.servers` of any Kafka client.
    public var bootstrapServers: String {
        nodes.filter(\.isRunning).map(\.bootstrapServers).joined(separator: ",")
    }

    /// Stops a node if it is running, and starts it again with its data. It gets a new port for clients.
    ///
    /// - Returns: the new node, which also takes the old one's place in `nodes`.
    @discardableResult
    public func restart(_ node: Node) async throws -> Node {
        guard let current = nodes.first(where: { $0.id == node.id }),
            current.clusterID.exact == node.clusterID.exact
        else { throw NodeError(.rejected, "node \(node.id) does not belong to this cluster") }
        await current.stop()
        return try await startNode(node.id)
    }

    /// Stops all nodes and deletes their data.
    public func stop() async {
        let (nodes, directory) = state.withLock { ($0.nodes, $0.directory.take()) }
        // All at once: a node that is left without a majority waits for the others.
        await withDiscardingTaskGroup { group in
            for node in nodes { group.addTask { await node.stop() } }
        }
        withExtendedLifetime(directory) {}
    }

    private func startAll() async throws {
        try await withThrowingDiscardingTaskGroup { group in
            for id in 1...settings.count { group.addTask { _ = try await self.startNode(id) } }
        }
        let ids = nodes.map { BrokerID(Int32($0.id)) }
        for node in nodes {
            while try !ids.allSatisfy(node.calls.broker.view.now.image.isActive) {
                try await BrokerCalls.pause()
            }
        }
    }

    private func startNode(_ id: Int) async throws -> Node {
        let stopped = NodeError(.stopped, "the cluster was stopped")
        guard let directory = state.withLock({ $0.directory }) else { throw stopped }
        var options = options
        if let onMessage = options.onMessage {
            options.onMessage = { onMessage($0, "node \(id): \($1)") }
        }
        let node = try await Node.start(settings[id - 1], options: options, in: directory)
        // The replaced node is freed outside the lock, because that takes locks of its own.
        let (isWanted, _) = state.withLock { state in
            let before = state.nodes
            state.nodes = (before.filter { $0.id != id } + [node]).sorted { $0.id < $1.id }
            return (state.directory != nil, before)
        }
        if isWanted { return node }
        await node.stop()
        throw stopped
    }
}
