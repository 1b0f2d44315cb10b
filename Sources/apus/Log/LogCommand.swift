internal import ApusArguments
internal import ApusLogEngine
internal import ApusLogInspection
internal import ApusPrimitives

/// `apus log`: looks into log directories. Only `accept-loss` changes one.
enum LogCommand {
    static func run(_ arguments: ArraySlice<String>, _ shell: Shell) -> ExitCode {
        let rest = arguments.dropFirst()
        var shell = shell
        shell.files = JournaledFiles(shell.files)
        do {
            switch arguments.first {
            case "dump": return try DumpCommand(rest, shell).run()
            case "verify": return try VerifyCommand(rest, shell).run()
            case "stat": return try StatCommand(rest, shell).run()
            case "accept-loss": return try AcceptLossCommand.run(rest, shell)
            case "--help", "help":
                shell.output.write(help)
                return .success
            case let other?:
                return shell.refuse(
                    unknown: other, in: "apus log",
                    among: ["dump", "verify", "stat", "accept-loss"])
            case nil: return shell.refuse("apus log: dump, verify or stat?", "apus log")
            }
        } catch {
            return shell.refuse("apus log \(arguments.first ?? ""): \(error.reason)", "apus log")
        }
    }

    /// What the operands name. A path that names nothing is said, and left out.
    static func targets(
        _ operands: [String], _ shell: Shell
    ) throws(UsageError) -> (targets: [InspectionTarget], code: ExitCode) {
        if operands.isEmpty { throw UsageError(reason: "which PATH?") }
        var targets: [InspectionTarget] = []
        var code = ExitCode.success
        for operand in operands {
            do throws(InspectionError) {
                targets.append(
                    try InspectionTarget(shell.plain(operand), files: shell.files))
            } catch {
                shell.errors.write(line: "apus: \(error)")
                code = code.combined(with: Self.code(of: error))
            }
        }
        return (targets, code)
    }

    private static func code(of error: InspectionError) -> ExitCode {
        switch error {
        case .missing, .notOfALog: .noInput
        case .io: .io
        }
    }

    private static var help: String {
        [dumpHelp, verifyHelp, statHelp, commonHelp, AcceptLossCommand.help].joined(separator: "\n")
    }

    static let dumpHelp = """
        usage: apus log dump [OPTION]... PATH...

        Prints records, one per line. Exit code 1 if something could not be read.

          --json                  one object per record: offset, timestamp, key, value,
                                  headers as [name, value] pairs. Bytes are a string if
                                  they are UTF-8, else {"base64": ...}. topic and
                                  partition come first if PATH is a log directory, or
                                  there are several. Records of the metadata log have
                                  type, version and data instead of a value
          --from-offset N, --to-offset N
                                  the first and last offset, inclusive
          --from-time T, --to-time T
                                  the same by time: milliseconds since 1970,
                                  2024-05-01, or 2024-05-01T10:30:00.000Z
          --topic NAME, --partition N
                                  only these, of a log directory
          --batches               the batches' headers, too
          --control               control records, too
          --all                   indexes, epochs, snapshots and checkpoints, too

          $ apus log dump apus-data/orders-0 --from-offset 100

        """

    static let verifyHelp = """
        usage: apus log verify [OPTION]... PATH...

        Checks every checksum, batch, record, index, snapshot and checkpoint. Exit code
        0 sound; 1 damaged: synced data is corrupt or missing; 3 unclean: recovery
        is due, and will lose nothing that had been synced.

          --json                  one object per finding
          --compacted             offsets may be missing anywhere

          $ apus log verify apus-data

        """

    static let statHelp = """
        usage: apus log stat [OPTION]... PATH...

        Counts from the batch headers. Exit code 1 if a log cannot be parsed.

          --json                  one object per partition, then one with the totals

          $ apus log stat apus-data

        """

    static let commonHelp = """
        PATH is an entry of log.dirs, a partition's directory, or a file in one: .log,
        .index, .timeindex, .txnindex, .snapshot, .checkpoint, a checkpoint,
        quorum-state, meta.properties; also with .deleted, .cleaned or .swap at the
        end. Nothing is changed and no lock is taken; a broker may be running.

        Other exit codes: 2 usage, 66 no such input, 74 input or output failed.

        """
}
