internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus archive restore`: shows what would come back, and with `--execute` has a broker restore it.
struct ArchiveRestore: ClusterCommand {
    static let help = """
        usage: apus archive restore [--folder NAME] [--catalog NUMBER] [--drill]
                                    [--keep-expired] [--keep-offsets] [--execute]
               apus archive restore --list [--folder NAME]

        Brings a lost cluster back from its bucket: topics with their ids, offsets and
        settings, ACLs, quotas and the groups' offsets. It first checks the bucket, and
        lists what is lost. Start all brokers of a new cluster with the same
        remote.storage.url, and keep clients away until it has finished. If it fails,
        run it again.

          --folder NAME           which cluster, if the bucket has several
          --list                  lists the folder's catalogs
          --catalog NUMBER        which catalog; the default is the newest
          --drill                 never writes to the bucket, so that the folder's
                                  cluster goes on archiving
          --keep-expired          sets retention.ms=-1 on the topics that have records
                                  older than it. Otherwise it counts from the restore
          --keep-offsets          does not rewind groups whose output may be lost
          --execute               restores; the default is a dry run

          $ apus archive restore --execute

        """

    static let options = [
        Option("--folder", "NAME"), Option("--list"), Option("--catalog", "NUMBER"),
        Option("--drill"), Option("--keep-expired"), Option("--keep-offsets"), Option("--execute"),
    ]

    private var request = ManageArchiveRequest()
    private let lists: Bool
    private let executes: Bool

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        (lists, executes) = (options.has("--list"), options.has("--execute"))
        if lists, executes { throw UsageError(reason: "--list and --execute exclude each other") }
        request.folder = options.text("--folder")
        request.catalogNumber = try options.number("--catalog", in: 1...Int64.max) ?? -1
        request.isDrill = options.has("--drill")
        request.keepsExpired = options.has("--keep-expired")
        request.keepsOffsets = options.has("--keep-offsets")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let broker = try await session.archiveBroker()
        if lists {
            list(try await session.manageArchive(.listCatalogs, request, at: broker), session)
            return .success
        }
        let plan = try await session.manageArchive(.planRestore, request, at: broker)
        if plan.state == "restoring" {
            ArchiveReport(plan, isPlan: true).write(session)
            guard executes else {
                session.writeDryRun("restores")
                return .success
            }
            session.output.flush()
            var request = request
            (request.folder, request.isDrill) = (plan.folder, plan.isDrill)
            let result = try await session.manageArchive(.restore, request, at: broker)
            // The broker has checked again.
            let shown = plan.warnings.exactSet
            for warning in result.warnings where !shown.contains(warning.exact) {
                session.note(warning)
            }
        }
        if plan.state != "restoring" { noteLateOptions(session) }
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("folder", plan.folder)
            object.add("restored", true)
            object.add("drill", plan.isDrill)
            object.end()
        } else {
            let verb = plan.state == "restoring" ? "is" : "is already"
            let kind = plan.isDrill ? ", as a drill" : ""
            session.output.write(
                line: "the cluster \(verb) restored from folder \(plan.folder)\(kind)")
        }
        return .success
    }

    private func noteLateOptions(_ session: ClusterSession) {
        if request.keepsExpired {
            session.note(
                "--keep-expired changes nothing after a restore; if the restore ran without it, run "
                    + "apus config set --topic NAME retention.ms=-1")
        }
        if request.keepsOffsets {
            session.note(
                "--keep-offsets changes nothing after a restore; apus group reset-offsets moves a group"
            )
        }
    }

    private func list(_ response: ManageArchiveResponse, _ session: ClusterSession) {
        var table = Table(["CATALOG", "WRITTEN"], rightAligned: [0])
        for catalog in response.catalogs {
            let written = UTCTime.text(Timestamp(catalog.timeMs))
            guard session.usesJSON else {
                table.add(["\(catalog.number)", written])
                continue
            }
            var object = JSONObject(session.output)
            object.add("folder", response.folder)
            object.add("catalog", catalog.number)
            object.add("written", written)
            object.end()
        }
        if !session.usesJSON { table.write(to: session.output) }
    }
}
