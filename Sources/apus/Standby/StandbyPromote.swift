internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus standby promote`.
struct StandbyPromote: ClusterCommand {
    static let help = """
        usage: apus standby promote [--source-stopped | --without-source] [--execute]

        Lets a standby take writes. An Apus source first stops its writes, and nothing
        is lost. Open transactions are aborted. Without --execute it only shows the
        plan. The brokers go on if the command is interrupted, and running it again
        waits for them.

          --source-stopped        for Kafka, which cannot be made to refuse writes: says
                                  that you have stopped all of its producers
          --without-source        for a source that is lost, or for a drill: goes on
                                  from what has arrived, and leaves the source alone
          --execute               does it

          $ apus standby promote -b west:9092 --execute

        """

    static let options = [
        Option("--source-stopped"), Option("--without-source"), Option("--execute"),
    ]

    private let isSourceStopped: Bool
    private let isWithoutSource: Bool
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        isWithoutSource = options.has("--without-source")
        isSourceStopped = options.has("--source-stopped")
        executes = options.has("--execute")
        if isSourceStopped, isWithoutSource {
            throw UsageError(reason: "give --source-stopped or --without-source, not both")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        guard executes else {
            let status = try await session.manageStandby(.inspect)
            let report = StandbyReport(status)
            if report.state == nil { throw ClientError.invalid("this cluster is not a standby") }
            report.write(session, plan: report.plan(isWithoutSource: isWithoutSource))
            if report.state != .promoted { session.writeDryRun("promotes it") }
            return .success
        }
        if !isWithoutSource, !isSourceStopped,
            let reason = StandbyReport(try await session.manageStandby(.describe)).openWrites
        {
            throw ClientError.invalid(reason)
        }
        var request = ManageStandbyRequest()
        request.isWithoutSource = isWithoutSource
        var status = try await session.manageStandby(.promote, request)
        var (said, deadline) = ("", session.cluster.deadline)
        let start = session.cluster.clock.monotonic()
        while StandbyReport(status).state != .promoted {
            await session.cluster.pause(milliseconds: 100)
            session.restartTimeout()
            let before = status.state
            status = try await session.manageStandby(.describe)
            if status.state != before { deadline = session.cluster.deadline }
            let now = session.cluster.clock.monotonic()
            let reason = status.problems.first ?? status.notes.first ?? said
            if reason != said, now.milliseconds(since: start) > 3000 {
                session.note("waiting: \(reason)")
                said = reason
            }
            if now > deadline || StandbyReport(status).state == .following {
                throw ClientError.invalid(StandbyReport(status).unfinishedPromotion)
            }
        }
        StandbyReport(try await session.manageStandby(.inspect)).write(session)
        return .success
    }
}
