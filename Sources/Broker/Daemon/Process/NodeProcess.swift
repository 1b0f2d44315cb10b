internal import ApusPrimitives
internal import ApusRequests
internal import ApusServer
internal import ApusSettings
internal import Synchronization

/// The processes `brokerd` and `controllerd`: a node from the command line until a signal.
package enum NodeProcess {
    /// Milliseconds that a start gets, after a signal, to reach a point at which it can stop cleanly.
    private static let startPatience: Int64 = 5000
    private static let cleanStop = "stopped cleanly"
    private static let uncleanStop = "stopped; the next start checks the logs"

    /// Serves until SIGTERM, SIGINT or SIGHUP. Called once, on the main thread, before there are others.
    ///
    /// - Parameter arguments: with the program's own name first.
    /// - Returns: the exit code: 0 after a clean stop, 1 when the node could not start or go on.
    package static func run(_ daemon: DaemonCommandLine.Daemon, arguments: [String]) -> Int32 {
        if arguments.isEmpty {
            PosixProcess.write("\(daemon): cannot read the command line; mount /proc\n", to: .error)
            return 1
        }
        PosixProcess.boundArenas()
        hideSecrets()
        let clock = PosixClock()
        let started = clock.monotonic()
        let container = arguments.dropFirst().first == Container.option ? Container() : nil
        let result =
            container?.parse(Array(arguments.dropFirst(2)), by: DaemonCommandLine(daemon))
            ?? DaemonCommandLine(daemon).parse(Array(arguments.dropFirst()))
        switch result {
        case .run(let configuration, let warnings):
            return serve(daemon, configuration, warnings, in: container, since: started)
        case .format(let format): return run(format, daemon)
        case .recover(let recovery): return run(recovery, daemon)
        case .print(let text):
            PosixProcess.write(text + "\n", to: .output)
            return 0
        case .fail(let lines):
            PosixProcess.write(lines.map { $0 + "\n" }.joined(), to: .error)
            return 1
        }
    }

    /// Overwrites passwords among the arguments, which `ps` and the head of a core file show.
    private static func hideSecrets() {
        for (index, argument) in CommandLine.arguments.enumerated() {
            guard let kept = startOfSecret(in: argument) else { continue }
            PosixProcess.eraseArgument(index, keeping: kept)
        }
    }

    /// The byte at which an argument's value starts, if the argument sets a secret.
    package static func startOfSecret(in argument: String) -> Int? {
        let setting = argument.trimmingPrefix("--override=").utf8
        guard let equals = setting.firstIndex(of: UInt8(ascii: "=")) else { return nil }
        let name = ConfigurationText.trim(String(decoding: setting[..<equals], as: UTF8.self))
        guard ConfigurationKey.broker(name)?.isSensitive ?? KnownKeys.isSecret(name) else {
            return nil
        }
        return argument.utf8.count - setting[equals...].count + 1
    }

    private static func serve(
        _ daemon: DaemonCommandLine.Daemon, _ configuration: BrokerConfiguration,
        _ warnings: [String], in container: Container?, since started: MonotonicTime
    ) -> Int32 {
        let signals = StopSignals()
        let log: QueuedLog
        do throws(PosixThread.Refused) {
            log = try QueuedLog(StandardErrorLog(minimum: .info))
        } catch {
            report("cannot start a thread: \(error.reason)", daemon)
            return 1
        }
        defer { log.flush() }
        let world = World.posix(log: RootLogger(log))
        for warning in warnings { world.log(.warn, warning) }
        let failure = Guarded<String?>(nil)
        let isStarted = Atomic<Bool>(false)
        let stop = WakeUp()
        let interruption = StartInterruption()
        PosixProcess.raiseDescriptorLimit()
        do {
            try PosixThread(name: "signals") {
                signals.wait()
                interruption.interrupt(with: .cutShort)
                stop.wake()
                world.clock.pause(milliseconds: startPatience)
                if isStarted.load(ordering: .acquiring) || interruption.hasEndedWait { return }
                // Only a recovery takes this long. The node has served nobody, so it can just end.
                world.log(.info, uncleanStop)
                log.flush()
                PosixProcess.exitImmediately(1)
            }.detach()
            let configuration = try container?.prepare(configuration, world) ?? configuration
            let launcher = NodeLauncher(configuration)
            if let bytes = launcher.memoryBytes { PosixProcess.keepHeapSmall(within: bytes) }
            let node = try launcher.start(in: world, interruption: interruption) { reason in
                if !isStarted.load(ordering: .acquiring) {
                    log.flush()
                    report(reason, daemon)
                    PosixProcess.exitImmediately(1)
                }
                failure.withLock { $0 = $0 ?? reason }
                signals.raise()
            }
            // Before the ready line: who reads that may send a signal at once.
            isStarted.store(true, ordering: .releasing)
            container?.setUp(node, world)
            let elapsed = world.clock.monotonic().milliseconds(since: started)
            let addresses = node.listeners.map(\.description).joined(separator: ",")
            let ready =
                "ready \(addresses) node.id=\(node.nodeID) cluster.id=\(node.clusterID.printable) "
                + "in \(elapsed) ms\n"
            let announcement = container?.announce(ready, node: node.nodeID, world) ?? ready
            log.flush()
            PosixProcess.write(announcement, to: .output)
            world.log(
                .info,
                "\(daemon) \(Release.version) listens on \(addresses), with its data in "
                    + configuration.logDirectories.joined(separator: ", "))
            PosixProcess.releaseStartData()
            stop.sleep()
            let isClean = node.stop()
            if let reason = failure.withLock({ $0 }) {
                world.log(.error, "stopped: \(reason)")
                return 1
            }
            world.log(.info, isClean ? cleanStop : uncleanStop)
            return isClean ? 0 : 1
        } catch StartError.cutShort {
            world.log(.info, cleanStop)
            return 0
        } catch {
            log.flush()
            report("\(error)", daemon)
            return 1
        }
    }

    private static func run(
        _ recovery: QuorumRecovery, _ daemon: DaemonCommandLine.Daemon
    ) -> Int32 {
        do {
            let world = World.posix(log: StandardErrorLog(minimum: .warn))
            PosixProcess.write(try recovery.run(world), to: .output)
            return 0
        } catch {
            report("\(error)", daemon)
            return 1
        }
    }

    private static func run(_ format: NodeFormat, _ daemon: DaemonCommandLine.Daemon) -> Int32 {
        do {
            let world = World.posix(log: StandardErrorLog(minimum: .info))
            try format.run(world)
            let node = format.configuration
            PosixProcess.write(
                "\(node.logDirectories.joined(separator: ", ")): node \(node.nodeID) of cluster "
                    + "\(format.clusterID)\n", to: .output)
            return 0
        } catch {
            report("\(error)", daemon)
            return 1
        }
    }

    /// Says why the process ends. The reason may quote stored data or another node.
    private static func report(_ reason: String, _ daemon: DaemonCommandLine.Daemon) {
        PosixProcess.write(errorLine(reason, daemon), to: .error)
    }

    package static func errorLine(_ reason: String, _ daemon: DaemonCommandLine.Daemon) -> String {
        "\(daemon): \(reason.printable)\n"
    }
}
