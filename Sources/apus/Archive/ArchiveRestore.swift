internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus archive restore`: shows what would come back, and with `--execute` has a broker restore it.
struct ArchiveRestore: ClusterCommand {
    static let help = """
        usage: apus archive restore [--folder NAME] [--execute]

        Brings a lost cluster back from its bucket: topics with their ids, offsets and
        settings, ACLs, quotas and the groups' offsets. It first lists what is lost.
        Start all brokers of a new cluster with the same remote.storage.url, and keep
        clients away until it has finished. If it fails, run it again.

          --folder NAME           which cluster, if the bucket has several
          --execute               restores; the default is a dry run

          $ apus archive restore --execute

        """

    static let options = [Option("--folder", "NAME"), Option("--execute")]

    private let folder: String?
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        (folder, executes) = (options.text("--folder"), options.has("--execute"))
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let broker = try await session.archiveBroker()
        let plan = try await session.admin.manageArchive(.planRestore, folder: folder, at: broker)
        if plan.state == "restoring" {
            ArchiveReport(plan, isPlan: true).write(session)
            guard executes else {
                session.writeDryRun("restores")
                return .success
            }
            session.output.flush()
            try await restore(plan.folder, at: broker, session)
        }
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("folder", plan.folder)
            object.add("restored", true)
            object.end()
        } else {
            let verb = plan.state == "restoring" ? "is" : "is already"
            session.output.write(line: "the cluster \(verb) restored from folder \(plan.folder)")
        }
        return .success
    }

    /// The broker gives up when a step makes no progress, so `--timeout` applies to each request.
    private func restore(_ folder: String, at broker: BrokerID, _ session: ClusterSession)
        async throws
    {
        var progress: String?
        while true {
            session.restartTimeout()
            let response = try await session.admin.manageArchive(
                .restore, folder: folder, at: broker)
            if response.errorCode == 0 { return }
            if let sentence = response.errorMessage, sentence != progress { session.note(sentence) }
            progress = response.errorMessage
        }
    }
}
