internal import ApusArguments
internal import ApusPrimitives
internal import LogCore

/// `apus log accept-loss`: `LogStore.acceptLoss`, for a store whose program cannot call it.
enum AcceptLossCommand {
    static func run(_ arguments: ArraySlice<String>, _ shell: Shell) throws(UsageError) -> ExitCode
    {
        let parsed = try Options(arguments, known: [Option("--help")])
        if parsed.has("--help") {
            shell.output.write(help)
            return .success
        }
        guard parsed.operands.count == 1, let path = parsed.operands.first, !path.isEmpty else {
            throw UsageError(reason: "which DIRECTORY?")
        }
        do {
            let losses = try LogStore.acceptLoss(
                path.hasPrefix("/") || path.hasPrefix("file:/")
                    ? path : shell.workingDirectory + "/" + path)
            for lost in losses { shell.output.write(line: "given up: \(lost)") }
            if losses.isEmpty { shell.output.write(line: "no record was given up") }
            return .success
        } catch {
            shell.errors.write(line: "apus: \(error)")
            return .failed
        }
    }

    static let help = """
        usage: apus log accept-loss DIRECTORY

        Gives up the records that a closed embedded store has lost, so that its
        partitions can be used again, and prints their offsets. Intact batches stay,
        and no offset is used again. Exit code 1 if the store is open, belongs to a
        cluster, or cannot be changed. A stream job that has lost state or
        unread input then refuses to go on, and names the remedy.

          $ apus log accept-loss shop-data

        """
}
