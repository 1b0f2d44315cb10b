package import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// The network as one process sees it: its loops, and the ways into the fabric.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
package final class SimulatedNetwork: Network, @unchecked Sendable {
    private let fabric: Fabric
    private let lifetime: Lifetime
    /// The address that others see.
    private let host: String
    private let homes: [SimulatedLoop]
    private let isSettled: () -> Bool
    private var listeners: [SimulatedListener] = []
    private var connections: [SimulatedConnection] = []
    private var accepted = 0
    /// It is shut down: nothing new begins.
    private var isEnding = false
    private var companions: [SimulatedNetwork] = []
    private let seed: UInt64
    private let costs: WorkCosts
    private let defects: LoopDefects

    /// How long a process waits for something that has to happen.
    private static let waitingMilliseconds: Int64 = 600_000
    /// How long the stop of a process waits for its background jobs.
    private static let settlingMilliseconds: Int64 = 60_000

    /// - Parameters:
    ///   - costs: what the work of its loops costs.
    ///   - isSettled: nothing of the process waits in the background.
    package init(
        fabric: Fabric, host: String, lifetime: Lifetime, loops: Int, seed: UInt64,
        costs: WorkCosts = .none, defects: LoopDefects = LoopDefects(),
        isSettled: @escaping () -> Bool = { true }
    ) {
        self.fabric = fabric
        self.host = host
        self.lifetime = lifetime
        self.isSettled = isSettled
        (self.seed, self.costs, self.defects) = (seed, costs, defects)
        homes = (0..<loops).map { number in
            SimulatedLoop(
                agenda: fabric.agenda, lifetime: lifetime, seed: seed &+ UInt64(number),
                costs: costs, defects: defects)
        }
    }

    package var loops: [any EventLoop] { homes }

    /// Its own, and then those of its companions.
    var allLoops: [SimulatedLoop] { homes + companions.flatMap(\.allLoops) }

    /// No connection can be made, and each new one is closed at once.
    var isOutOfDescriptors = false {
        didSet { for companion in companions { companion.isOutOfDescriptors = isOutOfDescriptors } }
    }

    package func bind(
        to endpoint: Endpoint, name: String, options: ListenerOptions
    ) throws(NetworkError) -> any Listener {
        fabric.agenda.clock.waitForOthers()
        let listener = SimulatedListener(name: name, endpoint: endpoint, fabric: fabric) {
            [unowned self] client, makeHandler in
            accept(client, endpoint, name, options.connection, makeHandler)
        }
        // A process that has ended may still run to the end of its start.
        guard !lifetime.isOver, fabric.listener(endpoint) == nil else {
            throw .cannotListen(endpoint, reason: "the port is taken")
        }
        listeners.append(listener)
        return listener
    }

    private func accept(
        _ client: SimulatedConnection, _ endpoint: Endpoint, _ name: String,
        _ options: ConnectionOptions, _ makeHandler: @escaping HandlerFactory
    ) -> Link {
        accepted += 1
        let connection = makeConnection(
            to: Endpoint(host: client.ownHost, port: UInt16(truncatingIfNeeded: client.id)),
            name, on: homes[accepted % homes.count], options)
        let link = Link(fabric: fabric, client: client, server: connection, port: endpoint.port)
        let isRefused = isOutOfDescriptors
        connection.home.post {
            connection.start(on: link, makeHandler)
            if isRefused { connection.close("too many open files") }
        }
        return link
    }

    private func makeConnection(
        to peer: Endpoint, _ name: String, on home: SimulatedLoop, _ options: ConnectionOptions
    ) -> SimulatedConnection {
        let connection = SimulatedConnection(
            id: fabric.makeConnectionID(), peer: peer, listenerName: name, home: home,
            agenda: fabric.agenda, ownHost: host, options: options)
        connections.removeAll { $0.isClosed }
        connections.append(connection)
        return connection
    }

    package func connect(
        to endpoint: Endpoint, on loop: any EventLoop, options: ConnectionOptions,
        timeoutMilliseconds: Int64, makeHandler: @escaping HandlerFactory,
        failed: @escaping @Sendable (NetworkError) -> Void
    ) {
        guard let home = homes.first(where: { $0 === loop }) else {
            preconditionFailure("a connection on a loop of another network")
        }
        let fabric = fabric
        fabric.agenda.after(microseconds: fabric.latency()) { [self] in
            if lifetime.isOver { return }
            if isEnding || isOutOfDescriptors {
                let reason = isEnding ? "the process is stopping" : "too many open files"
                let error = NetworkError.cannotConnect(endpoint, reason: reason)
                return home.post { failed(error) }
            }
            let isReachable =
                fabric.isOpen(from: host, to: endpoint.host)
                && fabric.isOpen(from: endpoint.host, to: host)
                && fabric.isOpen(from: host, to: endpoint.host, port: endpoint.port)
            guard isReachable, let listener = fabric.listener(endpoint) else {
                let isSilent = fabric.isDark(endpoint.host) || !isReachable
                fabric.agenda.after(
                    milliseconds: isSilent ? timeoutMilliseconds : 1
                ) {
                    home.post {
                        failed(
                            isSilent
                                ? .cannotConnect(endpoint, reason: "timed out") : .refused(endpoint)
                        )
                    }
                }
                return
            }
            let connection = makeConnection(to: endpoint, "", on: home, options)
            let link = listener.admit(connection)
            home.post { connection.start(on: link, makeHandler) }
        }
    }

    package func closeConnections(of listeners: Set<String>, _ reason: String) {
        for connection in connections where listeners.contains(connection.listenerName) {
            connection.home.post { connection.close(reason) }
        }
    }

    /// Waits until the connections have ended, then until nothing waits in the background.
    package func shutdown(drainMilliseconds: Int64) {
        isEnding = true
        for listener in listeners { listener.close() }
        for connection in connections {
            connection.home.post { connection.finish("the process is stopping") }
        }
        pass(drainMilliseconds) { connections.allSatisfy(\.isClosed) }
        for connection in connections {
            connection.home.post { connection.close("the process is stopping") }
        }
        let time = Self.settlingMilliseconds
        pass(time, isDoneAfterEnd: isSettled) { connections.allSatisfy(\.isClosed) && isSettled() }
    }

    /// Lets others go on until `isDone`, for so many milliseconds at most. A process whose end comes
    /// meanwhile waits for `isDoneAfterEnd` only.
    ///
    /// A thread of the process sleeps. Without one the caller runs the agenda.
    private func pass(
        _ milliseconds: Int64, isDoneAfterEnd: () -> Bool = { true }, or isDone: () -> Bool
    ) {
        let (agenda, start) = (fabric.agenda, fabric.agenda.now)
        let limit = start.adding(milliseconds: milliseconds)
        guard let thread = agenda.clock.sleeper else {
            agenda.run(until: limit) { lifetime.isOver ? isDoneAfterEnd() : isDone() }
            return
        }
        thread.poll {
            if lifetime.isOver || isDone() || agenda.now >= limit { return nil }
            // It looks less often the longer it takes.
            let pause = 1 + min(agenda.now.milliseconds(since: start) / 50, 20)
            return agenda.now.adding(milliseconds: pause)
        }
    }

    package func companion(_ name: String) -> any Network {
        let made = SimulatedNetwork(
            fabric: fabric, host: host, lifetime: lifetime, loops: 1, seed: seed &+ 1000,
            costs: costs, defects: defects, isSettled: isSettled)
        companions.append(made)
        return made
    }

    /// Waits until it is done.
    package func wait(for begin: (@escaping @Sendable () -> Void) -> Void) -> Bool {
        let isDone = Flag()
        begin { isDone.set() }
        pass(Self.waitingMilliseconds) { isDone.isSet }
        return isDone.isSet
    }

    /// The process has ended without a word. With `isSilent` its machine has too; else the machine
    /// ends its connections, most of them so that the peers hear of it.
    package func die(isSilent: Bool) {
        lifetime.end()
        for listener in listeners { listener.close() }
        for connection in connections where !connection.isClosed {
            if !isSilent {
                connection.resetByMachine(
                    tells: fabric.agenda.chance(percent: fabric.weather.resetPercent))
            }
            connection.vanish()
        }
        connections = []
        listeners = []
        for home in homes { home.abandon() }
        for companion in companions { companion.die(isSilent: isSilent) }
    }
}

/// A port that is listened on.
final class SimulatedListener: Listener {
    let name: String
    let endpoint: Endpoint
    private let fabric: Fabric
    private let connect: @Sendable (SimulatedConnection, @escaping HandlerFactory) -> Link
    private let makeHandler = Mutex<HandlerFactory?>(nil)
    private let isClosed = Flag()

    init(
        name: String, endpoint: Endpoint, fabric: Fabric,
        connect: @escaping @Sendable (SimulatedConnection, @escaping HandlerFactory) -> Link
    ) {
        self.name = name
        self.endpoint = endpoint
        self.fabric = fabric
        self.connect = connect
    }

    /// Whoever connected before was refused.
    func accept(_ makeHandler: @escaping HandlerFactory) {
        fabric.agenda.clock.waitForOthers()
        self.makeHandler.withLock { $0 = makeHandler }
        if !isClosed.isSet { fabric.listen(self) }
    }

    func admit(_ client: SimulatedConnection) -> Link {
        guard let makeHandler = makeHandler.withLock({ $0 }) else {
            preconditionFailure("a connection to a listener that does not accept")
        }
        return connect(client, makeHandler)
    }

    func close() {
        isClosed.set()
        fabric.stopListening(self)
    }
}
