internal import ApusLogEngine
public import LogCore

/// A broker, a controller or both, running inside this program: alone or as one of a cluster.
///
///     let node = try await Node.start(["log.dirs": path, "listeners": "PLAINTEXT://127.0.0.1:0"])
///     try await node.createTopic("orders")
///     let orders = try await node.partition(0, of: "orders")
///     try await orders.append("created", key: "order-17")
///     await node.stop()
///
/// A node runs on threads of its own, and its methods may be called from any task. It installs no signal
/// handler, changes no limit of the process and never exits the process. If the last reference to a node and
/// its partitions goes before `stop`, the node stops in the background.
///
/// Its methods throw `NodeError`, or `CancellationError` if their task is cancelled.
public final class Node: Sendable {
    /// How a node reports to the program, and how long its calls wait.
    public struct Options: Sendable {
        /// Gets each line of the node's log. Without it the node logs nothing. It is called on any thread,
        /// possibly with a lock held, so it must return soon.
        public var onMessage: (@Sendable (LogStore.MessageLevel, String) -> Void)?

        /// Called once, on any thread, after the node has stopped by itself: it lost its metadata log or all
        /// its log directories, or another process took its id.
        public var onFailure: (@Sendable (NodeError) -> Void)?

        /// How long `createTopic`, `partition` and `append` wait for other nodes.
        public var timeout: Duration = .seconds(30)

        /// The settings of the node's companion, whose type this module does not know.
        package var companion: (any Sendable)?

        /// The defaults.
        public init() {}
    }

    /// The node's `node.id`.
    public let id: Int
    /// The id of its cluster.
    public let clusterID: String
    /// The advertised `host:port` of its first listener, for the `bootstrap.servers` of any Kafka client.
    /// It is empty for a controller without a broker.
    public let bootstrapServers: String

    /// The `security.protocol` of that listener; nil without one.
    package let securityProtocol: String?
    package let options: Options
    let calls: BrokerCalls
    let companion = Companion()
    /// `Options.timeout`
    let timeoutMilliseconds: Int32
    private let thread: NodeThread

    private init(_ thread: NodeThread, _ identity: NodeThread.Identity, options: Options) {
        (self.thread, self.options, securityProtocol) = (thread, options, identity.securityProtocol)
        let timeout = options.timeout
        calls = thread.calls
        (id, clusterID, bootstrapServers) = (identity.id, identity.clusterID, identity.address)
        timeoutMilliseconds = Int32(min(max(timeout / .milliseconds(1), 0), Double(Int32.max)))
    }

    deinit { thread.requestStop() }

    /// Starts a node, and returns when it serves.
    ///
    /// A broker of a cluster waits for a majority of the controllers, and at the cluster's first start for
    /// all of them. Cancel the task to end that wait.
    ///
    /// - Parameter settings: the same names and values as in `server.properties`.
    /// - Throws: `invalidSettings`, `cannotStart`.
    public static func start(
        _ settings: [String: String], options: Options = Options()
    ) async throws -> Node {
        try await start(settings, options: options, in: nil)
    }

    /// Starts a broker for a test, on a free loopback port. Its data is deleted when it stops.
    ///
    /// - Parameter settings: override the defaults.
    public static func temporary(
        _ settings: [String: String] = [:], options: Options = Options()
    ) async throws -> Node {
        let directory = try TemporaryDirectory()
        return try await start(
            directory.settings(ofNode: 1).merging(settings) { $1 }, options: options, in: directory)
    }

    /// - Parameter directory: kept until the node has stopped.
    static func start(
        _ settings: [String: String], options: Options, in directory: TemporaryDirectory?
    ) async throws -> Node {
        let thread = NodeThread(keeping: directory)
        let identity = try await thread.start(settings, options)
        return Node(thread, identity, options: options)
    }

    /// Whether the node serves: false once it has begun to stop.
    public var isRunning: Bool { calls.isOpen }

    /// Hands the node's leaderships to others, closes its connections and flushes its logs. When it
    /// returns, the node's ports and directories are free. It may be called more than once, and cannot be cancelled.
    ///
    /// - Returns: false if the logs could not be closed cleanly, so that the next start checks them.
    @discardableResult
    public func stop() async -> Bool {
        await companion.close()
        return await thread.stop()
    }
}
