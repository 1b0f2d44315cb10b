internal import ApusAdministration
internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus broker decommission`: runs a `Decommission`, and shows its steps.
struct BrokerDecommission: ClusterCommand {
    static let help = """
        usage: apus broker decommission ID

        Removes a broker, running or gone: cordons it, moves its replicas to the other
        brokers, hands its vote to a controller that has none, and unregisters it once
        you have stopped it. Shows progress and the time left. If you interrupt the
        command, the moves go on; run it again to finish.

          $ apus broker decommission 3

        """

    static let options: [Option] = []

    /// Between two lines of progress.
    private static let reportMilliseconds: Int64 = 5000

    private let broker: BrokerID

    init(_ options: Options) throws(UsageError) { broker = try options.node() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        var progress = Progress()
        let decommission = Decommission(
            of: broker, in: session, isInterrupted: { session.shell.stop.isMade },
            report: { report($0, &progress, session) })
        let ending = try await decommission.run {
            report("waitingForStop", "stop broker \(broker) now; waiting for that", session)
        }
        switch ending {
        case .notInCluster: report("done", "broker \(broker) is not part of the cluster", session)
        case .done: report("done", "broker \(broker) is decommissioned", session)
        case .interrupted:
            session.note(
                "interrupted; broker \(broker) stays cordoned, and the same command finishes the job"
            )
            return .failed
        }
        return .success
    }

    // MARK: Output

    private struct Progress {
        var estimate = CopyEstimate()
        var lastReport: MonotonicTime?
    }

    private func report(
        _ step: Decommission.Step, _ progress: inout Progress, _ session: ClusterSession
    ) {
        switch step {
        case .cordoned: report("cordoned", "broker \(broker) gets no new replicas", session)
        case .drained:
            progress = Progress()
            report("drained", "broker \(broker) has no replicas left", session)
        case .voteAdded(let node): report("voteAdded", "node \(node) is now a voter", session)
        case .voteRemoved: report("voteRemoved", "node \(broker) is no longer a voter", session)
        case .draining(let drain):
            let now = session.cluster.clock.monotonic()
            let millisecondsLeft = progress.estimate.milliseconds(for: drain.bytesLeft, at: now)
            let silence = progress.lastReport.map { now.milliseconds(since: $0) }
            guard silence ?? .max >= Self.reportMilliseconds else { return }
            progress.lastReport = now
            report(drain, drain.absentTargets.isEmpty ? millisecondsLeft : nil, session)
            for target in drain.absentTargets {
                session.note(
                    "moves are waiting for broker \(target), which is down; start it, or run "
                        + "apus partition reassign --cancel --execute to have others chosen")
            }
        }
    }

    private func report(_ drain: Drain, _ millisecondsLeft: Int64?, _ session: ClusterSession) {
        let time = millisecondsLeft.map { ", about \(TimeSpan.text(milliseconds: $0 + 1000))" }
        report(
            "draining",
            "\(drain.held.count.counted("partition")) and "
                + "\(Cell.bytes(drain.bytesLeft).shown(isHuman: true)) left to move\(time ?? "")",
            session
        ) {
            $0.add("partitions", Int64(drain.held.count))
            $0.add("bytesLeft", drain.bytesLeft)
            $0.add("millisecondsLeft", millisecondsLeft)
        }
    }

    private func report(
        _ step: String, _ sentence: String, _ session: ClusterSession,
        _ more: (inout JSONObject) -> Void = { _ in }
    ) {
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("broker", Int64(broker.rawValue))
            object.add("step", step)
            more(&object)
            object.end()
        } else {
            session.output.write(line: sentence)
        }
        session.output.flush()
    }
}
