internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// What `kafka-consumer-groups.sh --describe` prints about one group. Scripts count its lines and columns.
struct GroupsReport {
    let group: GroupDescription
    let options: Options
    let session: ClusterSession

    private typealias Column<Row> = (head: String, cell: (Row) -> String)

    private var isVerbose: Bool { options.has("--verbose") }

    func write() async throws -> ExitCode {
        let subject = "Consumer group '\(group.id.printable)'"
        if group.members.isEmpty {
            session.shell.errors.write("\n\(subject) has no active members.\n")
        } else if group.state != "Stable" {
            session.shell.errors.write("\nWarning: \(subject) is rebalancing.\n")
        }
        session.output.flush()
        session.shell.errors.flush()
        if options.has("--state") {
            try await writeState()
        } else if options.has("--members") {
            writeMembers()
        } else {
            return try await writeOffsets()
        }
        return .success
    }

    /// The first column is the group.
    private func write<Row>(_ rows: [Row], _ columns: [Column<Row>]) {
        session.output.write(
            scriptTable: ["GROUP"] + columns.map(\.head),
            rows.map { row in [group.id] + columns.map { $0.cell(row) } })
    }

    private func writeState() async throws {
        let brokers = try await session.cluster.describe(topics: [], by: session.deadline).brokers
        let address = brokers.first { $0.id == group.coordinator }?.address
        var columns: [Column<GroupDescription>] = [
            ("COORDINATOR (ID)", { "\(address.text)  (\($0.coordinator))" }),
            ("ASSIGNMENT-STRATEGY", { $0.assignor }), ("STATE", { $0.state }),
        ]
        if isVerbose {
            columns.append(("GROUP-EPOCH", { $0.epoch.text }))
            columns.append(("TARGET-ASSIGNMENT-EPOCH", { $0.targetEpoch.text }))
        }
        columns.append(("#MEMBERS", { "\($0.members.count)" }))
        write([group], columns)
    }

    private func writeMembers() {
        var columns: [Column<GroupMember>] = [
            ("CONSUMER-ID", { $0.id }), ("HOST", { $0.host }), ("CLIENT-ID", { $0.clientID }),
            ("#PARTITIONS", { "\($0.assignment?.count ?? 0)" }),
        ]
        if group.members.contains(where: { $0.instanceID != nil }) {
            columns.insert(("GROUP-INSTANCE-ID", { $0.instanceID.text }), at: 1)
        }
        if isVerbose {
            columns.append(("CURRENT-EPOCH", { $0.epoch.text }))
            columns.append(("CURRENT-ASSIGNMENT", { Self.text($0.assignment) }))
            columns.append(("TARGET-EPOCH", { _ in group.targetEpoch.text }))
            columns.append(("TARGET-ASSIGNMENT", { Self.text($0.targetAssignment) }))
            if Set(group.members.compactMap(\.isUpgraded)).count > 1 {
                columns.append(("UPGRADED", { $0.isUpgraded.text }))
            }
        }
        write(group.members, columns)
    }

    /// As in `a:0,1;b:0`.
    private static func text(_ assignment: [TopicPartition]?) -> String {
        Dictionary(grouping: assignment ?? [], by: \.topic).map { topic, partitions in
            "\(topic):" + partitions.map { "\($0.partition)" }.joined(separator: ",")
        }.sorted().joined(separator: ";")
    }

    /// As in Kafka, a partition without a leader is not waited for, and shows no end.
    private func withoutOffline(_ partitions: [TopicPartition]) async throws -> [TopicPartition] {
        let topics = try await session.cluster.describe(
            topics: partitions.map(\.topic).exactSet.sortedTexts, by: session.deadline
        ).topics
        let offline = Set(
            topics.flatMap { topic in
                zip(topic.partitions, topic.partitionIDs).filter { $0.0.leader == nil }.map(\.1)
            }
        ).intersection(partitions)
        if let first = offline.min() {
            let others = offline.count == 1 ? "" : " and \(offline.count - 1) more"
            session.note("no leader: \(first)\(others)")
        }
        return partitions.filter { !offline.contains($0) }
    }

    private func writeOffsets() async throws -> ExitCode {
        var code = ExitCode.success
        let committed = try await session.admin.offsets(ofGroup: group.id, group.kind)
        let answers = try await session.admin.offsets(
            of: withoutOffline(GroupProgress.partitions(group, committed)), at: .latest)
        let ends = session.offsets(answers.ofExisting, &code)
        // Without starts, a partition that has no committed offset shows no lag, as in Kafka.
        let progress = GroupProgress(
            group, committed: committed, starts: [:], ends: ends,
            gaps: try await session.admin.gaps(below: ends), gone: [])
        var columns: [Column<GroupProgress.Entry>] = [
            ("TOPIC", { $0.partition.topic }), ("PARTITION", { "\($0.partition.partition)" }),
            ("CURRENT-OFFSET", { $0.committed.text }), ("LOG-END-OFFSET", { $0.end.text }),
            ("LAG", { $0.lag.text }), ("CONSUMER-ID", { $0.members.first?.id ?? "" }),
            ("HOST", { $0.members.first?.host ?? "" }),
            ("CLIENT-ID", { $0.members.first?.clientID ?? "" }),
        ]
        if isVerbose {
            columns.insert(("LEADER-EPOCH", { (committed[$0.partition]?.leaderEpoch).text }), at: 2)
        }
        if !progress.entries.isEmpty { write(progress.entries, columns) }
        return code
    }
}

// The forms of `kafka-consumer-groups.sh`. Both begin with an empty line.
extension Output {
    func write(scriptTable head: [String], _ rows: [[String]]) {
        var table = Table(head, rightAligned: [])
        for row in rows { table.add(row.map { $0.isEmpty ? "-" : $0 }) }
        write("\n")
        table.write(to: self)
    }

    func write(scriptError message: String) { write("\nError: \(message.printable)\n") }
}
