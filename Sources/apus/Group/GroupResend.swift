internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus group resend`: gives a share group its failed records again.
struct GroupResend: ClusterCommand {
    static let help = """
        usage: apus group resend GROUP [--record TOPIC:PARTITION:OFFSET]
                                 [--discard [--execute]]

        Sends a share group's kept records and dead letters again, while its members
        run. A kept record gets all its deliveries again. A letter's record is appended
        to its partition, for this share group alone. The consumer group GROUP.resent
        remembers which letters have been sent.

          --record TOPIC:PARTITION:OFFSET
                                  only this kept record; OFFSET may be FIRST-LAST
          --discard               shows how many records are kept; with --execute,
                                  drops them. Dead letters stay as they are

          $ apus group resend mailers
          $ apus group resend mailers --record mails:0:17 --discard --execute

        """

    static let options = [
        .groupOperand, Option("--record", "TOPIC:PARTITION:OFFSET"), Option("--discard"),
        Option("--execute"),
    ]

    private struct Choice {
        let partition: TopicPartition
        let offsets: ClosedRange<Int64>
    }

    /// What was done in one partition.
    private struct Row {
        let partition: TopicPartition
        let isOfLetters: Bool
        var count: Int64 = 0
        var skipped: Int64 = 0
    }

    private let group: String
    private let choice: Choice?
    private let discards: Bool
    private let isDryRun: Bool

    init(_ options: Options) throws(UsageError) {
        group = try options.operand("GROUP")
        choice = try options.value(
            "--record", expecting: "TOPIC:PARTITION:OFFSET, such as mails:0:17", Self.choice)
        discards = options.has("--discard")
        isDryRun = discards && !options.has("--execute")
    }

    private static func choice(_ text: String) -> Choice? {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 3, let index = Int32(parts[1]), index >= 0 else { return nil }
        let ends = parts[2].split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        guard let first = Int64(ends[0]), let last = Int64(ends[ends.count - 1]), first <= last
        else { return nil }
        return Choice(
            partition: TopicPartition(topic: String(parts[0]), partition: PartitionIndex(index)),
            offsets: first...last)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var code = ExitCode.success
        let described = try await session.admin.describe(groups: [group])
        guard let found = session.value(of: described[group], &code) else { return code }
        guard found.kind == .share else {
            throw ClientError.invalid("group \"\(group)\" is not a share group")
        }
        let offsets = try await session.admin.sharePartitions(of: group)
        if let partition = choice?.partition, offsets[partition] == nil {
            throw ClientError.invalid("group \"\(group)\" does not read partition \(partition)")
        }
        var rows: [Row] = []
        // What was done is shown, whatever becomes of the rest.
        do {
            for (partition, offset) in offsets.sorted(by: { $0.key < $1.key })
            where offset.backlog.keptCount > 0 && partition == choice?.partition ?? partition {
                let count = try await resolve(offset.backlog, in: partition, session)
                rows.append(Row(partition: partition, isOfLetters: false, count: count))
            }
            if !discards, choice == nil {
                let targets = Set(offsets.keys.map(\.topic.exact)).sorted().map(\.text)
                try await resendLetters(to: targets, session, &rows)
            }
        } catch {
            code = code.combined(with: session.say(error))
        }
        rows.removeAll { $0.count + $0.skipped == 0 }
        write(rows, session)
        if rows.contains(where: { $0.skipped > 0 }) {
            return code.combined(
                with: session.say(
                    ClientError.invalid(
                        "some letters were skipped, and stay in their topic; to try them again, reset the "
                            + "offsets of \"\(group).resent\", which also repeats the letters after them"
                    )))
        }
        return code
    }

    private func resolve(
        _ backlog: ShareBacklog, in partition: TopicPartition, _ session: ClusterSession
    ) async throws -> Int64 {
        if isDryRun {
            guard let offsets = choice?.offsets else { return backlog.keptCount }
            // Only the first ranges are listed, so any of the others may be among the offsets.
            let size = { (range: ClosedRange<Int64>) in
                min(range.upperBound - max(range.lowerBound, 0), 1 << 40) + 1
            }
            let listed = backlog.keptOffsets.filter(offsets.overlaps).map {
                size($0.clamped(to: offsets))
            }
            let others = backlog.keptCount - backlog.keptOffsets.map(size).reduce(0, +)
            guard others > 0, offsets.upperBound > backlog.keptOffsets.last?.upperBound ?? -1
            else { return listed.reduce(0, +) }
            session.note("\(partition) keeps more records than it lists, so the count may be lower")
            return min(listed.reduce(0, +) + others, size(offsets))
        }
        session.restartTimeout()
        return try await session.admin.resend(
            discards ? .discardKept : .resendKept, of: group, in: partition,
            from: choice?.offsets.lowerBound ?? 0, through: choice?.offsets.upperBound
        ).count
    }

    private func resendLetters(
        to targets: [String], _ session: ClusterSession, _ rows: inout [Row]
    ) async throws {
        let settings = try await session.admin.settings(of: .group(group))
        let name = settings.first { $0.name == "errors.deadletterqueue.topic.name" }?.value ?? ""
        guard let topic = name.split(whereSeparator: \.isWhitespace).first else { return }
        // Without topics every letter would be skipped, and would then count as sent.
        if targets.isEmpty {
            return session.note(
                "the letters in \(topic) stay, because the group reads no topic; start a member first"
            )
        }
        let memory = "\(group).resent"
        let sent = try await session.admin.committedOffsets(of: memory)
        for index in try await session.cluster.topic(String(topic)).partitions.indices {
            let partition = TopicPartition(
                topic: String(topic), partition: PartitionIndex(Int32(index)))
            rows.append(Row(partition: partition, isOfLetters: true))
            var next = max(sent[partition]?.offset.rawValue ?? 0, 0)
            // Letters that come meanwhile stay, or a record that fails again would go round for ever.
            var end: Int64?
            // Letters that were sent but cannot be remembered would be sent once more.
            try await remember(next, in: partition, by: memory, session)
            while next < end ?? .max {
                session.restartTimeout()
                let response = try await session.admin.resend(
                    .resendLetters, of: group, in: partition, from: next,
                    through: end.map { $0 - 1 }, to: targets)
                rows[rows.count - 1].count += response.count
                rows[rows.count - 1].skipped += response.skippedCount
                if response.skippedCount > 0 {
                    session.note("\(partition): skipped \(response.skipReason)")
                }
                if response.nextOffset <= next { break }
                (next, end) = (response.nextOffset, response.endOffset)
                try await remember(next, in: partition, by: memory, session)
            }
        }
    }

    private func remember(
        _ next: Int64, in partition: TopicPartition, by memory: String, _ session: ClusterSession
    ) async throws {
        let failures = try await session.admin.setOffsets(of: memory, to: [partition: Offset(next)])
        if let failure = failures[partition] { throw failure }
    }

    private func write(_ rows: [Row], _ session: ClusterSession) {
        let result = isDryRun ? "would be discarded" : discards ? "discarded" : "sent again"
        var table = Table(
            ["TOPIC", "PARTITION", "KIND", "RECORDS", "SKIPPED", ""], rightAligned: [1, 3, 4])
        for row in rows {
            let (topic, index) = (row.partition.topic, row.partition.partition.rawValue)
            let kind = row.isOfLetters ? "letters" : "kept"
            table.add([topic, "\(index)", kind, "\(row.count)", "\(row.skipped)", result])
            guard session.usesJSON else { continue }
            var object = JSONObject(session.output)
            object.add("topic", topic)
            object.add("partition", Int64(index))
            object.add("kind", kind)
            object.add("records", row.count)
            object.add("skipped", row.skipped)
            object.add("result", result)
            object.end()
        }
        if rows.isEmpty {
            return session.note("no records were \(discards ? "discarded" : "sent again")")
        }
        if session.usesJSON { return }
        table.write(to: session.output)
        if isDryRun { session.writeDryRun("discards") }
    }
}
