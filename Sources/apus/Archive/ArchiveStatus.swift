internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus archive`: the bucket of a cluster with tiered storage.
enum ArchiveCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "archive",
            commands: [
                ("status", ArchiveStatus.self), ("restore", ArchiveRestore.self),
                ("resume", ArchiveResume.self), ("verify", ArchiveVerify.self),
                ("skip-lost", ArchiveSkipLost.self), ("recreate", ArchiveRecreate.self),
            ])
    }
}

/// `apus archive status`.
struct ArchiveStatus: ClusterCommand {
    static let help = """
        usage: apus archive status [--watch]

        Shows the cluster's folder in the bucket. For each tiered topic it shows what is
        archived, what waits for upload, and for how long. The exit code is 1 if the
        archive is halted, a restore is unfinished, or the bucket fails or is known
        to have lost objects.

          --watch                 refreshes every two seconds

          $ apus archive status

        """

    static let options = [Option("--watch")]

    init(_ options: Options) throws(UsageError) { try options.expectNoOperands() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let (reports, failures) = try await session.admin.archiveReports()
        var code = failures.reduce(ExitCode.success) { $0.combined(with: session.say($1)) }
        guard var all = reports.map(\.response).max(by: { $0.catalogNumber < $1.catalogNumber })
        else { return code }
        all.topics = reports.flatMap(\.response.topics)
        all.warnings = reports.sorted { $0.broker < $1.broker }.flatMap { report in
            report.response.warnings.map { "broker \(report.broker): \($0)" }
        }
        if let advice = Self.advice[all.state] { all.warnings.insert(advice, at: 0) }
        if !all.warnings.isEmpty { code = code.combined(with: .failed) }
        ArchiveReport(all, isPlan: false).write(session)
        return code
    }

    /// By state, which is ASCII.
    private static let advice = [
        "halted":
            "the folder has a catalog that this cluster did not write; stop the other cluster if "
            + "there is one, and run apus archive resume, which first checks that nothing is lost",
        "restoring": "the restore has not finished; apus archive restore --execute completes it",
    ]
}

extension ClusterSession {
    /// The same broker each time, so that a repeated command finds the restore that it has begun.
    func archiveBroker() async throws -> BrokerID {
        guard
            let broker = try await cluster.describe(topics: [], by: deadline).brokers.map(\.id)
                .min()
        else { throw ClientError.invalid("the cluster has no broker; start one") }
        return broker
    }

    /// Waits for the command, and shows its progress. The broker gives up when a step makes no progress, so
    /// `--timeout` applies to each request.
    func manageArchive(
        _ command: ArchiveCommand, _ options: ManageArchiveRequest, at broker: BrokerID
    ) async throws -> ManageArchiveResponse {
        var progress: String?
        while true {
            restartTimeout()
            let response = try await admin.manageArchive(command, options, at: broker)
            if response.errorCode == 0 { return response }
            if let sentence = response.errorMessage, sentence != progress { note(sentence) }
            progress = response.errorMessage
        }
    }
}
