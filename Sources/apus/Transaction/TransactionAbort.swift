internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus transaction abort`: shows what would be aborted, and with `--execute` aborts it.
struct TransactionAbort: ClusterCommand {
    static let help = """
        usage: apus transaction abort ID...|--hanging [--execute]

        Aborts open transactions, and fences their producers.

          --hanging               all that no coordinator knows
          --execute               applies the change; the default is a dry run

          $ apus transaction abort billing --execute

        """

    static let options = [Option("--hanging"), Option("--execute")]

    /// nil for all that hang.
    private let ids: [String]?
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        if options.has("--hanging") {
            try options.expectNoOperands()
            ids = nil
        } else {
            ids = try options.operands("ID (or --hanging)")
        }
        executes = options.has("--execute")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        if let ids {
            try await abort(ids, session, &code)
        } else {
            let hanging = try await session.hangingTransactions(&code)
            HangingTable(hanging).write(session)
            if executes {
                var count = 0
                for one in hanging {
                    do {
                        try await session.admin.abort(one)
                        count += 1
                    } catch {
                        code = code.combined(with: session.say(error))
                    }
                }
                if !session.usesJSON { session.output.write("\(count) aborted\n") }
            }
        }
        if !executes, !session.usesJSON {
            session.output.write("nothing was changed; the same command with --execute aborts\n")
        }
        return code
    }

    private func abort(
        _ ids: [String], _ session: ClusterSession, _ code: inout ExitCode
    ) async throws {
        let described = try await session.admin.describe(transactions: ids)
        var table = Table(["ID", "STATE", "PRODUCER", ""], rightAligned: [2])
        for id in ids {
            guard let one = session.value(of: described[id], &code) else { continue }
            var fate = one.isOngoing ? "would be aborted" : "not open"
            if one.isOngoing, executes {
                do {
                    try await session.admin.abort(transaction: id, timeout: one.timeout)
                    fate = "aborted"
                } catch {
                    code = code.combined(with: session.say(error))
                    fate = "kept"
                }
            }
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("id", id)
                object.add("state", one.state)
                object.add("producer", one.producer.rawValue)
                object.add("aborted", fate == "aborted")
                object.end()
            } else {
                table.add([id, one.state, "\(one.producer)", fate])
            }
        }
        if !session.usesJSON { table.write(to: session.output) }
    }
}
