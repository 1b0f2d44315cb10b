internal import ApusAdministration
internal import ApusArguments
internal import ApusBalancing
internal import ApusClient
internal import ApusPrimitives

/// `apus partition reassign`: shows which replicas partitions would get, and with `--execute` has them moved.
struct PartitionReassign: ClusterCommand {
    static let help = """
        usage: apus partition reassign [TOPIC[:PARTITIONS]]... OPTION...

        Reassigns replicas. Without topics it applies to all partitions.

          --drain BROKER          moves all replicas off a broker; may be repeated
          --to BROKER,...         places replicas on these brokers only
          --replicas N            the new replication factor
          --balance               evens out each topic's replicas, bytes and leaders, as
                                  after a broker was added
          --file FILE             the JSON file that kafka-reassign-partitions.sh takes
          --cancel                cancels reassignments in progress
          --throttle RATE         copies at most RATE bytes a second per broker, waits
                                  for the moves, and removes the throttle. Alone, it
                                  does so for the reassignments in progress
          --execute               applies the change; the default is a dry run

          $ apus partition reassign --drain 3

        """

    static let options = [
        Option("--drain", "BROKER", repeats: true), Option("--to", "BROKER,..."),
        Option("--replicas", "N"), Option("--balance"), Option("--file", "FILE"),
        Option("--cancel"), Option("--throttle", "RATE"), Option("--execute"),
    ]

    private enum Change {
        case wish(ReassignmentPlan.Wish)
        case file(String)
        case cancel
        /// Only the throttle of what is in progress.
        case none
    }

    private let change: Change
    private let selections: [PartitionSelection]
    private let executes: Bool
    private let bytesPerSecond: Int64?

    init(_ options: Options) throws(UsageError) {
        selections = try options.partitionSelections()
        executes = options.has("--execute")
        bytesPerSecond = try options.text("--throttle").map { text throws(UsageError) in
            guard let rate = Quantity.value(text).flatMap({ Int64(exactly: $0) }) else {
                throw UsageError(reason: "--throttle \(text): bytes a second expected, like 10MB")
            }
            if options.has("--cancel") {
                throw UsageError(reason: "--cancel copies nothing, so it takes no --throttle")
            }
            return rate
        }
        var wish = ReassignmentPlan.Wish()
        wish.drained = Set(
            try options.texts("--drain").map { text throws(UsageError) in
                try Self.broker(text, "--drain")
            })
        if let list = options.text("--to") {
            wish.brokers = Set(
                try list.split(separator: ",", omittingEmptySubsequences: false).map {
                    text throws(UsageError) in try Self.broker(String(text), "--to")
                })
        }
        wish.count = try options.number("--replicas", in: 1...Int16.max).map { Int($0) }
        wish.isEven = options.has("--balance")
        let wishes =
            !wish.drained.isEmpty || wish.brokers != nil || wish.count != nil || wish.isEven
        switch (wishes, options.text("--file"), options.has("--cancel")) {
        case (true, nil, false): change = .wish(wish)
        case (false, let file?, false) where selections.isEmpty: change = .file(file)
        case (false, nil, true): change = .cancel
        case (false, nil, false) where bytesPerSecond != nil: change = .none
        default:
            throw UsageError(
                reason:
                    "no change given; use any of --drain, --to, --replicas and --balance; or --file FILE alone; or --cancel"
            )
        }
    }

    private static func broker(_ text: String, _ option: String) throws(UsageError) -> BrokerID {
        guard let number = Int32(text), number >= 0 else {
            throw UsageError(reason: "\(option) \(text): a broker id expected")
        }
        return BrokerID(number)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let known = try await session.cluster.describe(topics: nil, by: session.deadline)
        let meant = try selections.partitions(in: known)
        let plan = try await plan(for: meant, session)
        guard executes, let bytesPerSecond else {
            let code = try await plan.run(session, executes: executes)
            if executes, plan.cancels { await releaseThrottle(of: plan, session) }
            return code
        }
        var throttle = ReassignmentThrottle(session, partitions: Set(plan.steps.map(\.partition)))
        var code = ExitCode.success
        do {
            try await throttle.apply(bytesPerSecond: bytesPerSecond, to: plan.steps)
            // Sending a target again would restart a move that has ended meanwhile.
            if case .none = change {
                throttle.include(meant)
            } else {
                code = try await plan.run(session, executes: true)
            }
            if !plan.steps.isEmpty {
                session.note("waiting for the moves to end, to remove the throttle")
            }
            if try await throttle.waitForMoves(until: { session.shell.stop.isMade }) {
                if try await throttle.release() { session.note("the throttle is removed") }
                return code
            }
            code = .failed
        } catch {
            code = session.say(error)
        }
        session.note(
            "the throttle may still be set; apus partition reassign --throttle \(bytesPerSecond) "
                + "--execute removes it once the moves have ended")
        return code
    }

    private func plan(
        for partitions: [TopicPartition], _ session: ClusterSession
    ) async throws -> ReassignmentPlan {
        switch change {
        case .cancel, .none:
            return try await .inProgress(for: partitions, cancels: bytesPerSecond == nil, session)
        case .file(let path):
            return try await .toward(ReassignmentFile.read(path, session.shell.files), session)
        case .wish(let wish):
            return try ReassignmentPlan(
                wish, for: partitions, in: try await session.layout(ReplicaSizes(session)))
        }
    }

    /// A user who may cancel moves need not be allowed to read settings, so a failure is only a warning.
    private func releaseThrottle(of plan: ReassignmentPlan, _ session: ClusterSession) async {
        let throttle = ReassignmentThrottle(session, partitions: Set(plan.steps.map(\.partition)))
        do {
            if try await throttle.release() { session.note("the throttle is removed") }
        } catch {
            session.note("could not check for a throttle to remove: \(error)")
        }
    }
}

extension ReassignmentPlan {
    /// Shows the plan, and with `executes` has the cluster begin it.
    func run(_ session: ClusterSession, executes: Bool) async throws -> ExitCode {
        let failures = executes ? try await start(session) : [:]
        let code = failures.sorted { $0.key < $1.key }.reduce(ExitCode.success) {
            $0.combined(with: session.say($1.value))
        }
        write(session, begun: executes ? steps.count - failures.count : nil) {
            executes && failures[$0] == nil
        }
        return code
    }

    private func write(
        _ session: ClusterSession, begun: Int?, isBegun: (TopicPartition) -> Bool
    ) {
        let output = session.output
        if session.usesJSON {
            for step in steps {
                var object = JSONObject(output)
                object.add(step.partition)
                object.add("current", each: step.current) { output.write(Int64($0.rawValue)) }
                object.add("new", each: step.target) { output.write(Int64($0.rawValue)) }
                object.add("executed", isBegun(step.partition))
                object.add("bytes", step.bytes)
                object.end()
            }
            return
        }
        if steps.isEmpty { return output.write("nothing to do\n") }
        var table = Table(["TOPIC", "PARTITION", "REPLICAS", "NEW"], rightAligned: [1])
        for step in steps {
            table.add([
                step.partition.topic, "\(step.partition.partition)", step.current.list,
                step.target.list,
            ])
        }
        table.write(to: output)
        if let bytes, bytes > 0 {
            output.write("\(Cell.bytes(bytes).shown(isHuman: true)) to copy\n")
        }
        guard let begun else {
            return output.write("nothing was changed; the same command with --execute does it\n")
        }
        output.write(
            begun.counted("partition")
                + (cancels
                    ? " as before\n"
                    : " in progress; apus partition reassignments shows what is left\n"))
    }
}
