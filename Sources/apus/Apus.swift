internal import ApusPrimitives
internal import ApusSecurity

/// The command's entry: `apus COMMAND …`, as `kafka-*.sh` are to Kafka, for people and scripts.
@main
enum Apus {
    static func main() {
        PosixProcess.ignoreClosedPipes()
        // The runtime may need /proc for the arguments. Without it even the program's name is missing.
        if CommandLine.arguments.isEmpty {
            PosixProcess.write("apus: cannot read the command line; mount /proc\n", to: .error)
            PosixProcess.exit(ExitCode.usage.number)
        }
        let arguments = Array(CommandLine.arguments.dropFirst())
        if arguments.first == "dev" {
            let shell = Shell.ofProcess(StopRequest())
            PosixProcess.exit(finish(DevCommand.run(arguments.dropFirst(), shell), shell).number)
        }
        // Others have nothing to put in order when a signal comes.
        let endsInOrder =
            ConsumeCommand.joinsGroup(arguments)
            || KafkaScripts.endsInOrder(arguments, hasTerminal: PosixProcess.readsFromTerminal)
            || arguments.starts(with: ["broker", "decommission"])
            || Habits.command(in: arguments[...]).0 == "connect"
            || SQLCommand.endsInOrder(arguments, hasTerminal: PosixProcess.readsFromTerminal)
        let stop = endsInOrder ? StopRequest.bySignal() : StopRequest()
        Task.detached {
            var shell = Shell.ofProcess(stop)
            shell.javaOptions = JavaOptions(PosixProcess.variable(JavaOptions.variable) ?? "")
            PosixProcess.exit(await run(arguments, shell).number)
        }
        // An asynchronous entry would leave this thread open to the signals that are waited for.
        while true { WakeUp().sleep() }
    }

    static var families: [CommandFamily] {
        [
            TopicCommands.family, GroupCommands.family, PartitionCommands.family,
            TransactionCommands.family, BrokerCommands.family, QuorumCommands.family,
            ArchiveCommands.family, StandbyCommands.family,
            ConfigCommands.family, FeatureCommands.family, ACLCommands.family, UserCommands.family,
            QuotaCommands.family, PerfCommands.family, MigrateCheck.family,
            SchemaCommands.family, ConnectRun.family,
        ]
    }

    /// The commands of one word that speak to a cluster.
    static var commands: [(word: String, command: any ClusterCommand.Type)] {
        [
            ("cluster", ClusterStatus.self), ("produce", ProduceCommand.self),
            ("consume", ConsumeCommand.self), ("copy", CopyCommand.self),
            ("backup", BackupCommand.self), ("restore", RestoreCommand.self),
            ("prune", PruneCommand.self), ("sql", SQLCommand.self), ("audit", AuditCommand.self),
            ("top", TopCommand.self),
        ]
    }

    /// Runs one command line, without the program's name. Both streams are flushed on return.
    static func run(_ arguments: [String], _ shell: Shell) async -> ExitCode {
        let (word, rest) = Habits.command(in: arguments[...])
        // `apus help topic list` is `apus topic list --help`.
        let subject = rest.prefix(while: { !$0.hasPrefix("-") })
        if word == "--help", !subject.isEmpty {
            return await run(Array(subject) + ["--help"], shell)
        }
        if let family = families.first(where: { $0.word == word }) {
            return finish(await family.run(rest, shell), shell)
        }
        if let (word, command) = commands.first(where: { $0.word == word }) {
            return finish(
                await ClusterRun(name: "apus \(word)", shell: shell).run(command, rest), shell)
        }
        if let word, let code = await KafkaScripts.run(word, rest, shell) {
            return finish(code, shell)
        }
        return runLocally(arguments, shell)
    }

    /// Runs a command that speaks to no cluster, in the caller's thread.
    static func runLocally(_ arguments: [String], _ shell: Shell) -> ExitCode {
        finish(dispatch(arguments, shell), shell)
    }

    private static func dispatch(_ arguments: [String], _ shell: Shell) -> ExitCode {
        let (word, rest) = Habits.command(in: arguments[...])
        switch word {
        case "log": return LogCommand.run(rest, shell)
        case "dev" where rest.first == "--help": return DevCommand.run(rest, shell)
        case "dev": return shell.refuse("apus dev: put its options after dev", "apus dev")
        case "--version":
            shell.output.write("apus \(Release.version)\n")
            return .success
        case "--help":
            shell.output.write(help)
            return .success
        case let other?:
            if let family = families.first(where: { $0.commands.map(\.word).contains(other) }) {
                return shell.refuse(
                    "apus: \(other) what? For example: apus \(family.word) \(other)", "apus")
            }
            let words = families.map(\.word) + commands.map(\.word) + ["log", "dev"]
            return shell.refuse(unknown: other, in: "apus", among: words)
        case nil:
            shell.errors.write("apus: which command?\n\(help)")
            return .usage
        }
    }

    private static func finish(_ code: ExitCode, _ shell: Shell) -> ExitCode {
        shell.output.flush()
        shell.errors.flush()
        // A reader that has seen enough is no failure; a full disk is.
        if case .failed(let error) = shell.output.failure {
            shell.errors.write("apus: cannot write the output: \(error)\n")
            shell.errors.flush()
            return .io
        }
        return code
    }

    private static let help = """
        usage: apus COMMAND ...

        For a test
          dev -- COMMAND                   runs a command with a temporary broker
        Records, of Apus or of any Kafka
          produce TOPIC                    lines of standard input become records
          consume TOPIC...                 prints records, alone or in a group
          sql [QUERY]                      asks topics a question, also of a store
          copy TOPIC [TARGET]              copies records, also to another cluster
          connect run FILE...              runs connectors, as for PostgreSQL
          perf produce|consume TOPIC       measures rate and latency
        Topics and their clients
          topic list|create|describe|alter|delete|delete-records
          group list|describe|reset-offsets|delete
          transaction list|describe|abort  open and hanging transactions
          config get|set|unset             settings of topics, brokers and groups
        Schemas, in any registry
          schema list|show|register|check|diff|delete|config|import|compare
          schema encode|decode FILE        converts JSON, without a registry
        Nodes
          cluster                          is it healthy?
          top                              which clients cause the load?
          broker list|unregister           addresses, partitions, fenced brokers
          broker decommission ID           drains a broker and removes it
          partition reassign|reassignments|elect
          quorum status|add|remove         controllers: leader, voters and lag
          feature list|upgrade|downgrade   metadata.version and others
          migrate check [FILE]...          can Apus replace these Kafka nodes?
        Access
          user list|set|delete             SCRAM credentials
          acl list|add|remove              access control lists
          quota list|set|unset             client quotas
          audit                            who changed what, and who was refused
        Files
          backup DIRECTORY                 copies a running cluster, or what is new
          restore DIRECTORY                restores a backup, or single topics
          prune DIRECTORY                  removes kept copies from a backup
          standby start|status|promote     follows another cluster, and takes over
          archive status|restore|resume    the bucket of tiered storage
          archive verify|skip-lost|recreate
                                           objects that the bucket has lost
          log dump|verify|stat PATH...     inspects log directories
          log accept-loss DIRECTORY        gives up what an embedded store has lost

        apus COMMAND --help has options and examples; apus --version prints the version.

        """
}
