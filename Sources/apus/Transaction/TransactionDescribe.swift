internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus transaction describe`: since when a transaction is open, and where.
struct TransactionDescribe: ClusterCommand {
    static let help = """
        usage: apus transaction describe ID...

        Shows a transaction's producer, timeout, start time and partitions.

          $ apus transaction describe billing

        """

    static let options: [Option] = []

    private let ids: [String]

    init(_ options: Options) throws(UsageError) { ids = try options.operands("ID") }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        let described = try await session.admin.describe(transactions: ids)
        for (number, id) in ids.enumerated() {
            guard let one = session.value(of: described[id], &code) else { continue }
            if session.usesJSON {
                writeJSON(one, session.output)
            } else {
                if number > 0 { session.output.write("\n") }
                write(one, session.output)
            }
        }
        return code
    }

    private func write(_ one: TransactionDescription, _ output: Output) {
        output.write("transaction \(one.id)  state \(one.state)".printable)
        output.write("  producer \(one.producer)  epoch \(one.epoch)")
        output.write("  timeout \(TimeSpan.text(milliseconds: Int64(one.timeout)))")
        output.write("  coordinator \(one.coordinator)\n")
        if let start = one.start { output.write("  last begun \(UTCTime.text(start))\n") }
        var table = Table(["TOPIC", "PARTITION"], rightAligned: [1])
        for partition in one.partitions {
            table.add([partition.topic, "\(partition.partition)"])
        }
        if !one.partitions.isEmpty { table.write(to: output) }
    }

    private func writeJSON(_ one: TransactionDescription, _ output: Output) {
        var object = JSONObject(output)
        object.add("id", one.id)
        object.add("state", one.state)
        object.add("producer", one.producer.rawValue)
        object.add("epoch", Int64(one.epoch.rawValue))
        object.add("timeout", Int64(one.timeout))
        object.add("start", one.start?.rawValue)
        object.add("coordinator", Int64(one.coordinator.rawValue))
        object.add("partitions", each: one.partitions) { partition in
            var entry = JSONObject(output)
            entry.add("topic", partition.topic)
            entry.add("partition", Int64(partition.partition.rawValue))
            entry.end(line: false)
        }
        object.end()
    }
}
