package import ApusPrimitives
internal import Synchronization

/// The network of the machine this runs on: some event loops, each on a thread of its own.
///
/// Callable from any thread. `shutdown` must be called before the last reference goes.
package final class EventLoopGroup: Network {
    private let socketLoops: [SocketLoop]
    private let threads: Mutex<[PosixThread]>
    private let listeners = Mutex<[SocketListener]>([])
    private let nextConnectionID = Atomic<UInt64>(1)
    private let limits: ConnectionLimits
    private let frameMemory: FrameMemory
    private let world: World
    private let peerLog: RateLimitedLog

    /// - Parameters:
    ///   - count: loops, one a core as a rule (`num.network.threads`).
    ///   - name: what the threads are called, a number added; 12 bytes at most are seen.
    ///   - limits: on all accepted connections.
    ///   - memory: what accepted connections may take together.
    ///   - turnMilliseconds: how long one connection may keep its loop from the others; nil for the usual time.
    package init(
        count: Int, name: String = "network", world: World,
        limits: ConnectionLimits = ConnectionLimits(), memory: NetworkMemory = NetworkMemory(),
        turnMilliseconds: Int? = nil
    ) throws(NetworkError) {
        precondition(count > 0, "a network needs a loop")
        self.world = world
        self.limits = limits
        frameMemory = FrameMemory(limit: memory.frames, loops: count, loan: memory.loan)
        peerLog = RateLimitedLog(world.log)
        var loops: [SocketLoop] = []
        var threads: [PosixThread] = []
        do throws(NetworkError) {
            for number in 0..<count {
                let loop = try SocketLoop(
                    name: "\(name.prefix(12))-\(number)", number: number, world: world,
                    peerLog: peerLog,
                    kept: KeptMemory(memory, loops: count), turnMilliseconds: turnMilliseconds ?? 2)
                threads.append(try Self.start(loop))
                loops.append(loop)
            }
        } catch {
            let now = world.clock.monotonic()
            for loop in loops { loop.execute { loop.drain(until: now) } }
            for thread in threads { thread.join() }
            throw error
        }
        socketLoops = loops
        self.threads = Mutex(threads)
    }

    private static func start(_ loop: SocketLoop) throws(NetworkError) -> PosixThread {
        do throws(PosixThread.Refused) {
            return try PosixThread(name: loop.name) { loop.run() }
        } catch {
            throw .cannotStartLoop(reason: error.reason)
        }
    }

    package var loops: [any EventLoop] { socketLoops }

    /// Accepted connections that are open.
    package var connectionCount: Int { limits.count }

    /// How often the loops have woken in all.
    package var turnCount: Int { socketLoops.reduce(0) { $0 + $1.turnCount } }

    package func bind(
        to endpoint: Endpoint, name: String, options: ListenerOptions
    ) throws(NetworkError) -> any Listener {
        let (descriptor, address) = try Self.bindSocket(to: endpoint, options)
        let home = listeners.withLock { socketLoops[$0.count % socketLoops.count] }
        let descriptors = DescriptorBudget(
            limit: world.files.descriptorLimit, isForNodes: options.isForNodes)
        let places =
            options.keepsPlacesForNodes
            ? NodePlaces(descriptors, frameBytes: frameMemory.limit, loops: socketLoops.count) : nil
        let listener = SocketListener(
            name: name, endpoint: Endpoint(host: endpoint.host, port: address.endpoint.port),
            descriptor: descriptor, loop: home, limits: limits, options: options,
            descriptors: descriptors, places: places,
            makeRoom: { [socketLoops] in
                for loop in socketLoops { loop.execute { loop.closeIdlest(of: name) } }
            },
            accepted: { [weak self] descriptor, peer, trial, makeHandler in
                self?.adopt(descriptor, peer, name, options, places, trial, makeHandler)
                    ?? System.close(descriptor)
            })
        listeners.withLock { $0.append(listener) }
        return listener
    }

    /// As in Java, `0.0.0.0` takes IPv6 clients too, unless the machine has no IPv6 or its port is taken.
    static func bindSocket(to endpoint: Endpoint, _ options: ListenerOptions) throws(NetworkError)
        -> (CInt, SocketAddress)
    {
        if endpoint.host == "0.0.0.0", !options.leavesIPv6,
            let both = try? SocketListener.bind(Endpoint(host: "::", port: endpoint.port), options)
        {
            return both
        }
        return try SocketListener.bind(endpoint, options)
    }

    /// Gives an accepted socket to the next loop in turn.
    private func adopt(
        _ descriptor: CInt, _ peer: Endpoint, _ listenerName: String, _ options: ListenerOptions,
        _ places: NodePlaces?, _ trial: String?, _ makeHandler: @escaping HandlerFactory
    ) {
        let id = nextConnectionID.add(1, ordering: .relaxed).oldValue
        let loop = socketLoops[Int(id % UInt64(socketLoops.count))]
        let (limits, memory) = (limits, options.isUnlimited ? nil : frameMemory)
        loop.execute {
            let connection = SocketConnection(
                id: id, descriptor: descriptor, peer: peer, listenerName: listenerName, loop: loop,
                options: options.connection, limits: limits, frameMemory: memory, places: places)
            connection.start(makeHandler)
            if let trial { connection.beginTrial(refusal: trial) }
        }
    }

    package func connect(
        to endpoint: Endpoint, on loop: any EventLoop, options: ConnectionOptions,
        timeoutMilliseconds: Int64, makeHandler: @escaping HandlerFactory,
        failed: @escaping @Sendable (NetworkError) -> Void
    ) {
        guard let home = socketLoops.first(where: { $0 === loop }) else {
            preconditionFailure("a connection on a loop of another network")
        }
        let id = nextConnectionID.add(1, ordering: .relaxed).oldValue
        home.execute { [world] in
            OutboundAttempt(
                id: id, endpoint: endpoint, loop: home, options: options, makeHandler: makeHandler,
                failed: failed
            ).start(timeoutMilliseconds: timeoutMilliseconds, background: world.background)
        }
    }

    package func closeConnections(of listeners: Set<String>, _ reason: String) {
        for loop in socketLoops {
            loop.execute {
                for connection in loop.connections where listeners.contains(connection.listenerName)
                {
                    connection.end(reason)
                }
            }
        }
    }

    package func shutdown(drainMilliseconds: Int64) {
        precondition(!socketLoops.contains { $0.isCurrent }, "a loop cannot wait for its own end")
        for listener in listeners.withLock({ $0 }) { listener.close() }
        let deadline = world.clock.monotonic().adding(milliseconds: drainMilliseconds)
        for loop in socketLoops { loop.execute { loop.drain(until: deadline) } }
        let threads = threads.withLock { threads in
            defer { threads = [] }
            return threads
        }
        for thread in threads { thread.join() }
    }

    package func companion(_ name: String) throws(NetworkError) -> any Network {
        try EventLoopGroup(count: 1, name: name, world: world)
    }

    package func wait(for begin: (@escaping @Sendable () -> Void) -> Void) -> Bool {
        precondition(!socketLoops.contains { $0.isCurrent }, "a loop cannot wait")
        let wakeUp = WakeUp()
        begin { wakeUp.wake() }
        wakeUp.sleep()
        return true
    }
}
