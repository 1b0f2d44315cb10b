internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus standby status`.
struct StandbyStatus: ClusterCommand {
    static let help = """
        usage: apus standby status [--wait-current] [--watch]

        Shows how far a standby is behind its source, in seconds and for each topic in
        records. It names what is not being copied, and where records were set aside.
        The exit code is 1 if there is a problem, or the cluster never was a standby.

          --wait-current          first waits until all has arrived that the source
                                  has now, or for --timeout
          --watch                 refreshes every two seconds

          $ apus standby status -b west:9092

        """

    static let options = [Option("--wait-current"), Option("--watch")]

    private let waits: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        waits = options.has("--wait-current")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let isLate = waits ? try await !waitUntilCurrent(session) : false
        session.restartTimeout()
        let status = try await session.manageStandby(.inspect)
        StandbyReport(status).write(session)
        if isLate { session.note("the standby has not caught up") }
        return isLate || status.state < 0 || !status.problems.isEmpty ? .failed : .success
    }

    private func waitUntilCurrent(_ session: ClusterSession) async throws -> Bool {
        let clock = session.cluster.clock
        let (start, deadline) = (clock.monotonic(), session.deadline)
        while clock.monotonic() < deadline {
            let waited = clock.monotonic().milliseconds(since: start)
            session.restartTimeout()
            let status = try await session.manageStandby(.describe)
            if !StandbyReport(status).isCopying { return false }
            if (0..<waited).contains(status.lagMs) { return true }
            await session.cluster.pause(milliseconds: 100)
        }
        return false
    }
}
