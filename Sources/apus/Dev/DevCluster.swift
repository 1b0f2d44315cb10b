internal import ApusPrimitives

/// A broker, and perhaps a gateway, that live as long as one command. They take free ports,
/// and a directory that goes with them.
struct DevCluster {
    /// What runs beside the broker.
    struct Services {
        /// A gateway always has a registry.
        let hasGateway: Bool
        let hasSQL: Bool
        let hasConnectors: Bool
    }

    /// A new group reads at once. Writes do not wait for the disk, because the data is deleted anyway.
    private static let settings = [
        "listeners=PLAINTEXT://127.0.0.1:0", "group.initial.rebalance.delay.ms=0",
        "log.acknowledge.after.flush=false",
    ]

    private let directory: String
    private let console: DevConsole?
    private var broker: DevDaemon?
    private var registry: DevDaemon?

    /// `HOST:PORT`
    private var address: String {
        String(broker?.announced.first?.split(separator: "/").last ?? "")
    }

    /// Nil unless the console is at a port that was chosen here.
    var consoleURL: String? { console?.url }

    /// Returns when both serve.
    ///
    /// - Parameters:
    ///   - settings: the broker's, as `key=value`. They override those that it has by itself.
    ///   - log: a file for the broker's log that stays; nil for one that goes with the broker.
    ///   - hasConsole: whether the console opens even if `settings` give it no address.
    init(
        _ settings: [String], log: String?, services: Services, hasConsole: Bool,
        _ signals: ChildSignals
    ) throws(DevDaemon.NotStarted) {
        console = try DevConsole(isWanted: hasConsole, overrides: settings, services: services)
        let parent = PosixProcess.variable("TMPDIR") ?? "/tmp"
        directory = "\(parent)/apus-dev-\(UUID128.random(PosixRandom()))"
        do throws(FileError) { try PosixFileSystem().createDirectory(directory) } catch {
            throw .because("\(error)")
        }
        do throws(DevDaemon.NotStarted) {
            let own = Self.settings + (console?.settings ?? [])
            let all = ["log.dirs=\(directory)/data"] + own + settings
            broker = try DevDaemon(
                "brokerd", all, in: directory, log: log ?? "\(directory)/log", signals)
            if services.hasGateway {
                let keepsData = settings.contains { $0.hasPrefix("log.dirs=") }
                registry = try startGateway(services, keepsData: keepsData, signals)
            }
        } catch {
            end()
            throw error
        }
    }

    /// A key that ends with the gateway, unless the user has given one.
    private static var encryptionSettings: [String] {
        let variable = "APUS_GATEWAY_CONNECT_ENCRYPTION_KEY"
        if PosixProcess.variables().keys.contains(where: { $0.hasPrefix(variable) }) { return [] }
        let key = (0..<32).map { _ in UInt8(truncatingIfNeeded: PosixRandom().next()) }
        return ["connect.encryption.key=\(Base64.encode(key))"]
    }

    /// - Parameter keepsData: whether the broker's topics outlast the command.
    private func startGateway(_ services: Services, keepsData: Bool, _ signals: ChildSignals)
        throws(DevDaemon.NotStarted) -> DevDaemon
    {
        var settings = [
            "bootstrap.servers=\(address)", "records.listeners=",
            "listeners=http://127.0.0.1:\(console?.registryPort ?? 0)",
        ]
        if services.hasSQL {
            settings += [
                "sql.listeners=http://127.0.0.1:\(console?.sqlPort ?? 0)",
                "sql.state.dir=\(directory)/sql",
            ]
        }
        if services.hasConnectors {
            settings.append("connect.listeners=http://127.0.0.1:0")
            if !keepsData { settings += Self.encryptionSettings }
        }
        // These are meant for the command, and the gateway would take them for settings.
        let hidden = PosixProcess.variables().keys.filter { name in
            ["SCHEMA_REGISTRY_", "KAFKA_REST_", "KSQL_"].contains { name.hasPrefix($0) }
        }
        // A gateway waits for ever for a broker that wants a login.
        return try DevDaemon(
            "gatewayd", settings, in: directory, log: "\(directory)/gatewayd.log", hiding: hidden,
            patience: 60_000, signals)
    }

    /// Tells the commands that this process starts where the broker and the gateway are.
    func nameInEnvironment() {
        PosixProcess.setVariable(ClusterOptions.variable, to: address)
        if let consoleURL { PosixProcess.setVariable("APUS_CONSOLE_URL", to: consoleURL) }
        // registry=http://127.0.0.1:8081
        let variables = [
            ("registry=", "SCHEMA_REGISTRY_URL"), ("sql=", "KSQL_URL"), ("connect=", "CONNECT_URL"),
        ]
        for (label, variable) in variables {
            guard let word = registry?.announced.first(where: { $0.hasPrefix(label) }) else {
                continue
            }
            PosixProcess.setVariable(variable, to: String(word.dropFirst(label.count)))
        }
        let configuration = "\(directory)/kcat.conf"
        guard let file = try? PosixFileSystem().open(configuration, .replace),
            (try? file.write(Bytes("bootstrap.servers=\(address)\n"), at: 0)) != nil
        else { return }
        PosixProcess.setVariable("KCAT_CONFIG", to: configuration)
    }

    /// A sentence for each daemon that has ended by itself.
    func earlyEnds() -> [String] {
        [("broker", broker), ("registry", registry)].compactMap { name, daemon in
            daemon?.lastWords().map { "the \(name) ended before the command: \($0)" }
        }
    }

    /// Ends them, and removes all that they had.
    func end() {
        registry?.end()
        broker?.end()
        PosixFileSystem().removeTree(directory)
    }
}
