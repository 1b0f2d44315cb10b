internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// `apus archive resume`.
struct ArchiveResume: ClusterCommand {
    static let help = """
        usage: apus archive resume [--discard-other]

        A cluster halts its uploads, eviction and sweeps when its folder has a catalog
        that it did not write: a copy or a restored cluster uses the folder, or this one
        runs on older disks. Stop the other cluster within
        remote.storage.delete.delay.ms, and then resume this one. If the bucket has
        records that this cluster lacks, the command refuses and says what to do.

          --discard-other         resumes anyway; those records are then deleted

          $ apus archive resume

        """

    static let options = [Option("--discard-other")]

    private var request = ManageArchiveRequest()

    init(_ options: Options) throws(UsageError) {
        try options.expectNoOperands()
        request.discardsOther = options.has("--discard-other")
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        let response = try await session.manageArchive(
            .resume, request, at: session.archiveBroker())
        let isResumed = response.state == "halted"
        if session.usesJSON {
            var object = JSONObject(session.output)
            object.add("folder", response.folder)
            object.add("resumed", isResumed)
            object.end()
        } else if response.isDrill {
            session.output.write(line: "the cluster is a drill, which never archives")
        } else {
            let outcome = isResumed ? "has resumed" : "is not halted; it is \(response.state)"
            session.output.write(line: "the archive \(outcome)")
        }
        return .success
    }
}
