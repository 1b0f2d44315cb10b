internal import ApusArguments
package import ApusPrimitives
internal import ApusSecurity
package import ApusSettings

/// What the arguments of a daemon come to.
package enum CommandLineResult: Sendable {
    /// Serve. The warnings are for the log.
    case run(BrokerConfiguration, warnings: [String])
    /// Make the log directories ready for a cluster, and exit.
    case format(NodeFormat)
    /// Make this controller the only voter, or show what that would lose, and exit.
    case recover(QuorumRecovery)
    /// Write the text to standard output and exit with 0.
    case print(String)
    /// Write the lines to standard error and exit with 1.
    case fail([String])
}

/// Reads the arguments of a daemon, and the file they name.
package struct DaemonCommandLine: Sendable {
    package enum Daemon: String, Sendable, CustomStringConvertible {
        case brokerd, controllerd

        /// Without it the name is found by reflection, which is a fifth of a start.
        package var description: String { rawValue }
    }

    /// A properties file beyond this is no properties file.
    static let fileLimit = 1 << 20

    let daemon: Daemon
    let files: any FileSystem
    /// What clients are told to connect to where a listener names no host.
    let hostName: String
    /// `KAFKA_OPTS`, which may name a JAAS file.
    var javaOptions = JavaOptions("")
    /// The environment, for config providers.
    var variable: ProvidedSettings.Variables = { PosixProcess.variable($0) }
    /// The container whose variables are settings, if the daemon is an image's entry point.
    var container: ContainerSettings?

    package init(_ daemon: Daemon, files: any FileSystem, hostName: String) {
        self.daemon = daemon
        self.files = files
        self.hostName = hostName
    }

    /// With this machine's files and name.
    package init(_ daemon: Daemon) {
        self.init(
            daemon, files: PosixFileSystem(), hostName: PosixProcess.hostName() ?? "localhost")
        javaOptions = JavaOptions(PosixProcess.variable(JavaOptions.variable) ?? "")
    }

    /// - Parameter arguments: without the program's own name.
    package func parse(_ arguments: [String]) -> CommandLineResult {
        var path: String?
        var overrides: [Property] = []
        var problems: [String] = []
        var formatting = FormatOptions()
        var features = FeatureOptions()
        var recovering = RecoveryOptions()
        var reader = ArgumentReader(arguments, syntax: .wholeWords(attaching: ["--override"]))
        while let argument = reader.next() {
            switch argument {
            case .option("--help"), .option("-h"): return .print(help)
            case .option("--version"): return .print("\(daemon) \(Release.version)")
            case .option("--print-config-docs") where daemon == .brokerd:
                return .print(ConfigurationDocumentation.markdown)
            case .option("--override"): take(override: reader.value(), into: &overrides, &problems)
            case .option(let name):
                let isKnown =
                    formatting.take(name, &reader, &problems)
                    || features.take(name, &reader, &problems) || recovering.take(name)
                if !isKnown {
                    problems.append("no option is called \(name)\(nearestOption(to: name))")
                }
            case .operand(let other) where path != nil:
                problems.append("\(other): one properties file is enough")
            case .operand(let file): path = file
            }
        }
        if formatting.clusterID == nil, features.levels != nil {
            problems.append(FeatureOptions.unused)
        }
        let result = load(path: path, overrides: overrides, problems: problems)
        guard case .run(let configuration, _) = result else { return result }
        switch recovering.recovery(configuration, isFormatting: formatting.clusterID != nil) {
        case .value(let recovery): return .recover(recovery)
        case .problem(let problem): return .fail(["\(daemon): \(problem)"])
        case nil: break
        }
        switch formatting.format(configuration, features.levels) {
        case .value(let format): return .format(format)
        case .problem(let problem): return .fail(["\(daemon): \(problem)"])
        case nil: return result
        }
    }

    /// What counts where nobody says otherwise.
    private func defaults(hasFile: Bool, given: [Property]) -> [Property] {
        var settings: [(String, String)] =
            switch daemon {
            case .controllerd:
                [
                    ("process.roles", "controller"), ("controller.listener.names", "CONTROLLER"),
                    ("listeners", "CONTROLLER://127.0.0.1:9093"), ("log.dir", "./apus-controller"),
                ]
            // Who starts without a file is trying something out, and does not want to wait.
            case .brokerd: hasFile ? [] : [("group.initial.rebalance.delay.ms", "0")]
            }
        // The console is no way around a login. Who asks for port 0 wants no fixed port at all.
        let isOpenBroker = given.allSatisfy { setting in
            guard setting.key == "listeners" else {
                return setting.key != "listener.security.protocol.map"
            }
            guard case .value(let listener) = ListenerAddress.parse(setting.value) else {
                return false
            }
            return listener.name == "PLAINTEXT" && listener.port != 0
                && !setting.value.contains(",")
        }
        if daemon == .brokerd, !hasFile, isOpenBroker {
            settings.append(("console.listener", "127.0.0.1:9080"))
        }
        return settings.map { Property(key: $0.0, value: $0.1, origin: "\(daemon)") }
    }

    private func load(
        path: String?, overrides: [Property], problems: [String]
    ) -> CommandLineResult {
        var problems = problems
        var properties: [Property] = []
        var warnings: [String] = []
        if let path {
            do {
                let text = try files.readProperties(path, limit: Self.fileLimit)
                let name = path.split(separator: "/").last.map(String.init) ?? path
                let parsed = PropertiesFile.parse(text, name: name)
                properties = parsed.properties
                problems += parsed.problems
            } catch {
                problems.append("\(path) cannot be read: \(error)")
            }
        }
        var loginProblem: [String] = []
        do {
            var given = properties + overrides
            var scramUsers: [InitialUser] = []
            if let container {
                let outcome = try container.settings(file: properties, overrides: overrides)
                (given, scramUsers) = (outcome.settings, outcome.scramUsers)
                warnings += outcome.warnings
            }
            let provided = ProvidedSettings(given, files: files, variable: variable).properties
            let logins = ListenerLogins(provided, javaOptions, files)
            given += logins.settings
            loginProblem = logins.problems
            let names = Set(given.map(\.key))
            let roles = provided.last { $0.key == "process.roles" }
            if daemon == .controllerd, let roles,
                ConfigurationText.list(roles.value) != ["controller"]
            {
                problems.append(
                    "\(roles.origin): process.roles=\(roles.value): controllerd is a controller by"
                        + " itself; the other roles are what brokerd is for")
                return .fail(problems.map { "\(daemon): \($0)" })
            }
            var loaded = try ConfigurationLoader.load(
                defaults(hasFile: path != nil, given: given).filter { !names.contains($0.key) }
                    + given,
                hostName: hostName, files: files, variable: variable)
            loaded.configuration.initialUsers = scramUsers
            warnings += loginProblem + loaded.warnings
            if problems.isEmpty { return .run(loaded.configuration, warnings: warnings) }
        } catch {
            problems += loginProblem + error.lines
        }
        return .fail(problems.map { "\(daemon): \($0)" })
    }

    private func take(
        override text: String?, into overrides: inout [Property], _ problems: inout [String]
    ) {
        guard let text else { return problems.append("--override needs key=value after it") }
        guard let equals = text.firstIndex(of: "="), equals > text.startIndex else {
            problems.append("--override \(text): the form is key=value")
            return
        }
        overrides.append(
            Property(
                key: ConfigurationText.trim(String(text[..<equals])),
                value: String(text[text.index(after: equals)...]),
                origin: CommandLineOrigin.override))
    }

    private func nearestOption(to argument: String) -> String {
        argument.suggestion(
            among: ["--override", "--help", "--version"] + FormatOptions.names
                + FeatureOptions.names + RecoveryOptions.names)
    }

    private var help: String {
        """
        usage: \(daemon) [server.properties] [--override key=value]... [--help] [--version]

        \(summary)

          server.properties      settings in Kafka's file syntax and with Kafka's names
          --override key=value   a setting that overrides the file's; may be given again
        \(FormatOptions.help)
        \(FeatureOptions.help)
        \(RecoveryOptions.help)
          --container            as the first argument: start as Kafka's images do,
                                 with settings from the variables KAFKA_* and CLUSTER_ID
          --help                 this text
          --version              the version
        """
    }

    private var summary: String {
        switch daemon {
        case .brokerd:
            """
            Serves Kafka clients. By default it is a whole cluster in one process, on
            127.0.0.1:9092, with its data in ./apus-data. Once it serves, a line that starts with
            "ready" goes to standard output; the log goes to standard error. SIGTERM stops it.
            All settings are in docs/config.md (printed by --print-config-docs).
            """
        case .controllerd:
            """
            A controller: one voter of a cluster's metadata quorum, on 127.0.0.1:9093, with its data in
            ./apus-controller. It serves no clients; brokerd does. Several become one quorum when
            controller.quorum.bootstrap.servers names them all, on every node.
            """
        }
    }
}
