internal import ApusArguments
internal import ApusPrimitives

/// `apus dev`: runs a command with a broker of its own.
struct DevCommand {
    private static let options = [
        Option("--override", "KEY=VALUE", repeats: true), Option("--log", "FILE"),
        Option("--schemas"), Option("--sql"), Option("--connect"), Option("--console"),
        Option("--help"),
    ]

    private let command: [String]
    private let settings: [String]
    /// Where the broker's log stays; else it goes with the broker.
    private let log: String?
    private let services: DevCluster.Services
    private let hasConsole: Bool

    /// Called while the process has one thread, as it waits for signals.
    static func run(_ arguments: ArraySlice<String>, _ shell: Shell) -> ExitCode {
        let command: DevCommand
        do throws(UsageError) {
            let options = try Options(arguments, known: options, endsAtOperand: true)
            if options.has("--help") {
                shell.output.write(help)
                return .success
            }
            command = try DevCommand(options)
        } catch {
            return shell.refuse("apus dev: \(error.reason)", "apus dev")
        }
        return command.run(shell)
    }

    private init(_ options: Options) throws(UsageError) {
        command = options.operands
        if command.isEmpty {
            throw UsageError(reason: "which command? For example: apus dev -- apus topic list")
        }
        settings = try options.pairs("--override").map { "\($0.name)=\($0.value)" }
        log = options.text("--log")
        hasConsole = options.has("--console")
        services = DevCluster.Services(
            hasGateway: ["--schemas", "--sql", "--connect"].contains { options.has($0) },
            hasSQL: options.has("--sql"), hasConnectors: options.has("--connect"))
    }

    private func run(_ shell: Shell) -> ExitCode {
        let signals = ChildSignals()
        let cluster: DevCluster
        do throws(DevDaemon.NotStarted) {
            cluster = try DevCluster(
                settings, log: log, services: services, hasConsole: hasConsole, signals)
        } catch {
            if case .because(let reason) = error { shell.errors.write("apus dev: \(reason)\n") }
            return error.code
        }
        defer { cluster.end() }
        cluster.nameInEnvironment()
        if let url = cluster.consoleURL {
            shell.errors.write("apus dev: the console is at \(url)\n")
        }
        let code: ExitCode
        do throws(FileError) {
            code = .command(try runCommand(signals))
        } catch {
            shell.errors.write("apus dev: \(error)\n")
            return .command(error.isMissing ? 127 : 126)
        }
        for sentence in cluster.earlyEnds() { shell.errors.write("apus dev: \(sentence)\n") }
        return code
    }

    /// Its exit code.
    private func runCommand(_ signals: ChildSignals) throws(FileError) -> Int32 {
        let child = try ChildProcess(command[0], Array(command.dropFirst()))
        while true {
            if let code = child.exitCode() { return code }
            // The command has what came from the terminal, too, and decides what becomes of it.
            if case .stop(let signal, isFromTerminal: false)? = signals.next(atMost: 60_000) {
                child.send(signal)
            }
        }
    }

    private static let help = """
        usage: apus dev [OPTION]... [--] COMMAND [ARGUMENT]...

        Starts a broker on a free port with an empty directory, runs the command, and
        removes both when it has ended. The command finds the broker's address in the
        variable KAFKA_BOOTSTRAP_SERVERS; apus and kcat look there by themselves. It
        runs the brokerd next to apus, or else the one on PATH.

          --override KEY=VALUE    a setting of the broker; may be repeated
          --log FILE              keeps the broker's log
          --schemas               also starts a schema registry (gatewayd), and names it
                                  in the variable SCHEMA_REGISTRY_URL
          --sql                   as --schemas, and also runs persistent queries and
                                  serves ksqlDB's HTTP API at the address in KSQL_URL
          --connect               as --schemas, and also runs connectors and serves
                                  Kafka Connect's API at the address in CONNECT_URL;
                                  APUS_GATEWAY_CONNECT_FILE_DIRS allows them files
          --console               also opens the web console, which may make changes and
                                  uses the gateway; its address is in APUS_CONSOLE_URL

          $ apus dev -- npm test
          $ apus dev -- kcat -L
          $ apus dev --schemas -- pytest
          $ apus dev --sql --console -- bash
          $ apus dev -- sh -c 'mytool --brokers $KAFKA_BOOTSTRAP_SERVERS'
          $ apus dev --override auto.create.topics.enable=false -- make check

        The exit code is the command's, or: 1 the broker or the registry did not start;
        2 wrong command line; 126 the command cannot be run; 127 it was not found.

        """
}
