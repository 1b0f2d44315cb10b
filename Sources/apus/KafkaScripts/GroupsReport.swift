internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// What `kafka-consumer-groups.sh` prints about one group. Scripts count its lines and columns.
struct GroupsReport {
    let group: String
    let session: ClusterSession

    private static let memberHead = ["CONSUMER-ID", "HOST", "CLIENT-ID"]

    /// An empty line, then a table whose first column is the group.
    func write(_ head: [String], _ rows: [[String]]) {
        var table = Table(["GROUP"] + head, rightAligned: [])
        for row in rows { table.add([group] + row.map { $0.isEmpty ? "-" : $0 }) }
        session.output.write("\n")
        table.write(to: session.output)
    }

    func writeError(_ problem: String) {
        session.output.write("\nError: Consumer group '\(group.printable)' \(problem).\n")
    }

    func describe(_ found: GroupDescription, _ options: Options) async throws -> ExitCode {
        let subject = "Consumer group '\(group.printable)'"
        if found.members.isEmpty {
            session.shell.errors.write("\n\(subject) has no active members.\n")
        } else if found.state != "Stable" {
            session.shell.errors.write("\nWarning: \(subject) is rebalancing.\n")
        }
        session.output.flush()
        session.shell.errors.flush()
        if options.has("--state") {
            let brokers = try await session.cluster.describe(topics: [], by: session.deadline)
                .brokers
            let address = brokers.first { $0.id == found.coordinator }.map { "\($0.address)" }
            let coordinator = "\(address.text)  (\(found.coordinator))"
            write(
                ["COORDINATOR (ID)", "ASSIGNMENT-STRATEGY", "STATE", "#MEMBERS"],
                [[coordinator, found.assignor, found.state, "\(found.members.count)"]])
        } else if options.has("--members") {
            let rows = found.members.map { cells($0) + ["\($0.assignment?.count ?? 0)"] }
            if !rows.isEmpty { write(Self.memberHead + ["#PARTITIONS"], rows) }
        } else {
            return try await writeOffsets(found)
        }
        return .success
    }

    private func writeOffsets(_ found: GroupDescription) async throws -> ExitCode {
        var code = ExitCode.success
        let committed = try await session.admin.offsets(ofGroup: group, found.kind)
        let answers = try await session.admin.offsets(
            of: GroupProgress.partitions(found, committed), at: .latest)
        let ends = session.offsets(answers.ofExisting, &code)
        // Without starts, a partition that has no committed offset shows no lag, as in Kafka.
        let progress = GroupProgress(found, committed: committed, starts: [:], ends: ends, gone: [])
        let rows = progress.entries.map { entry -> [String] in
            let place = [entry.partition.topic, "\(entry.partition.partition)"]
            return place + [entry.committed.text, entry.end.text, entry.lag.text]
                + cells(entry.members.first)
        }
        let head = ["TOPIC", "PARTITION", "CURRENT-OFFSET", "LOG-END-OFFSET", "LAG"]
        if !rows.isEmpty { write(head + Self.memberHead, rows) }
        return code
    }

    private func cells(_ member: GroupMember?) -> [String] {
        [member?.id, member?.host, member?.clientID].map(\.text)
    }
}
