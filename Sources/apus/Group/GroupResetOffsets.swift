internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus group reset-offsets`: shows where a group would go on, and with `--execute` makes it so.
struct GroupResetOffsets: ClusterCommand {
    static let help = """
        usage: apus group reset-offsets GROUP OPTION...

        Moves a group's offsets. The group must have no members.

          --topic TOPIC[:PARTITIONS]
                                  partitions as in 0,2,5-7; may be repeated
          --all-topics            all partitions for which it has offsets
          --to-earliest           the earliest record
          --to-latest             after the last record
          --to-offset N           this offset
          --shift-by N            N records forward, or back if N is negative
          --to-datetime T         the first record from T on: 2024-05-01T10:30:00Z,
                                  2024-05-01T12:30+02:00, or milliseconds
          --by-duration D         the first record of the last 90s, 15m, 1h, 7d
          --share                 a group that does not exist becomes a share group
          --execute               applies the change; the default is a dry run

          $ apus group reset-offsets billing --all-topics --by-duration 1h

        """

    static let options =
        ResetTarget.options + [
            Option("--topic", "TOPIC[:PARTITIONS]", repeats: true), Option("--all-topics"),
            Option("--share"), Option("--execute"), .groupOperand,
        ]

    private let reset: GroupReset
    private let executes: Bool
    private var group: String { reset.group }

    init(_ options: Options) throws(UsageError) {
        let group = try options.operand("GROUP")
        let target = try ResetTarget(options)
        executes = options.has("--execute")
        let selections = try options.selectedPartitions()
        guard selections.isEmpty == options.has("--all-topics") else {
            throw UsageError(reason: "of what? Either --topic TOPIC[:PARTITIONS] or --all-topics")
        }
        reset = GroupReset(
            group: group, selections: selections.isEmpty ? nil : selections, target: target,
            wantsShareGroup: options.has("--share"))
    }

    init(_ reset: GroupReset, executes: Bool) {
        self.reset = reset
        self.executes = executes
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (plan, stored, code) = try await apply(session)
        write(plan, stored: stored, session)
        return code
    }

    /// Makes the plan, and stores it with `--execute`. It prints only failures.
    func apply(_ session: ClusterSession) async throws -> (
        plan: ResetPlan, stored: Set<TopicPartition>, code: ExitCode
    ) {
        let (plan, isShareGroup) = try await reset.plan(session)
        var code = plan.failures.reduce(ExitCode.success) { $0.combined(with: session.say($1)) }
        if plan.steps.contains(where: { $0.new == nil }) { code = code.combined(with: .failed) }
        if isShareGroup, plan.steps.contains(where: { $0.current != nil }) {
            let offsets = try await session.admin.shareOffsets(of: group)
            session.noteBacklog(of: group, in: plan.steps.compactMap { offsets[$0.partition] })
        }
        var stored: Set<TopicPartition> = []
        if executes, plan.failures.isEmpty {
            stored = try await store(
                plan, asShare: isShareGroup, session, &code)
        }
        return (plan, stored, code)
    }

    /// Returns the partitions whose offsets were stored.
    private func store(
        _ plan: ResetPlan, asShare: Bool, _ session: ClusterSession, _ code: inout ExitCode
    ) async throws -> Set<TopicPartition> {
        let offsets = Dictionary(
            plan.steps.compactMap { step in step.new.map { (step.partition, $0) } },
            uniquingKeysWith: { first, _ in first })
        if offsets.isEmpty { return [] }
        let failures =
            try await asShare
            ? session.admin.setShareOffsets(of: group, to: offsets)
            : session.admin.setOffsets(of: group, to: offsets)
        for (_, error) in failures.sorted(by: { $0.key < $1.key }) {
            code = code.combined(with: session.say(error))
        }
        return Set(offsets.keys).subtracting(failures.keys)
    }

    private func write(
        _ plan: ResetPlan, stored: Set<TopicPartition>, _ session: ClusterSession
    ) {
        if session.usesJSON {
            for step in plan.steps {
                write(step, isStored: stored.contains(step.partition), session.output)
            }
            return
        }
        var table = Table(
            ["TOPIC", "PARTITION", "CURRENT", "NEW", "CHANGE", "NOTE"], rightAligned: [1, 2, 3, 4])
        for step in plan.steps {
            let change = step.new.flatMap { new in step.current.map { new.distance(from: $0) } }
            table.add([
                step.partition.topic, "\(step.partition.partition)", step.current.text,
                step.new.text, change.map { $0 > 0 ? "+\($0)" : "\($0)" } ?? "-",
                step.note ?? "",
            ])
        }
        table.write(to: session.output)
        session.output.write(ending(plan, stored: stored.count) + "\n")
    }

    private func ending(_ plan: ResetPlan, stored: Int) -> String {
        if !plan.failures.isEmpty {
            return "nothing was changed, because some partitions could not be queried"
        }
        if !executes {
            return "nothing was changed; the same command with --execute stores these offsets"
        }
        if stored == 0 { return "nothing was changed" }
        if stored < plan.steps.count {
            return "\(stored) of \(plan.steps.count.counted("offset")) stored"
        }
        return "done: group \(group.printable) will continue from these offsets"
    }

    private func write(_ step: OffsetReset, isStored: Bool, _ output: Output) {
        var object = JSONObject(output)
        object.add("group", group)
        object.add("topic", step.partition.topic)
        object.add("partition", Int64(step.partition.partition.rawValue))
        object.add("current", step.current?.rawValue)
        object.add("new", step.new?.rawValue)
        object.add("note", step.note)
        object.add("executed", isStored)
        object.end()
    }
}

extension Options {
    /// The values of `--topic TOPIC[:PARTITIONS]`.
    func selectedPartitions() throws(UsageError) -> [PartitionSelection] {
        try texts("--topic").map { text throws(UsageError) in
            guard let selection = PartitionSelection(text) else {
                throw UsageError(reason: "--topic \(text): TOPIC or TOPIC:0,2,5-7 expected")
            }
            return selection
        }
    }
}
