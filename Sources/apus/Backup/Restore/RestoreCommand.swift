internal import ApusClient
internal import ApusPrimitives

/// `apus restore`: writes what `apus backup` copied into an empty cluster.
struct RestoreCommand: ClusterCommand {
    static let help = """
        usage: apus restore DIRECTORY [OPTION]...

        Checks a backup, and restores it into a cluster without topics. Records keep
        their partitions, order and timestamps. Offsets are new, and every group goes
        on at the same record. If it fails or is killed, run it again to continue.
        Start clients only after it has finished. --timeout applies to each request.

          --check                 only reads and checks the backup; needs no cluster
          --list                  only lists the topics of the backup and of its kept
                                  copies; needs no cluster
          --kept N                restores kept copy N instead of the latest backup

          $ apus restore /mnt/backups/kafka --check
          $ apus restore /mnt/backups/kafka -b new-cluster:9092

        """

    static let options = [Option("--check"), Option("--list"), Option("--kept", "N")]

    private let path: String
    private let onlyChecks: Bool
    private let onlyLists: Bool
    private let kept: UInt32?

    init(_ options: Options) throws(UsageError) {
        path = try options.directory()
        try options.refuse("--list", with: "--check", "--kept")
        onlyChecks = options.has("--check")
        onlyLists = options.has("--list")
        kept = try options.number("--kept", in: 1...UInt32.max)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        do {
            let directory = try ClusterBackupDirectory(reading: path, session.shell.files)
            defer { withExtendedLifetime(directory) {} }
            let manifest = try directory.completeManifest(note: session.note)
            if onlyLists {
                BackupListing.write(manifest, session)
                return .success
            }
            let backup = try kept.map { try manifest.keptCopy($0).backup } ?? manifest
            if kept == nil, !manifest.kept.isEmpty {
                session.note(
                    "this leaves out \(manifest.kept.countedCopies("kept ")); see --list and --kept"
                )
            }
            // Reading the backup may take long, so a wrong cluster is refused first.
            if !onlyChecks { _ = try await RestoreMarker.find(for: backup, in: session.cluster) }
            let plan = try RestorePlan(backup, in: directory)
            for secret in backup.settings.secrets {
                session.note("the backup does not have \(secret); set it again after a restore")
            }
            let code = onlyChecks ? .success : try await RestoreRun(plan, session).run()
            write(plan, session)
            return code
        } catch let error as FileError {
            session.note("\(error)")
            return .io
        }
    }

    private func write(_ plan: RestorePlan, _ session: ClusterSession) {
        let (topics, records) = (plan.backup.userTopics.count, plan.counts.values.reduce(0, +))
        guard session.usesJSON else {
            return session.output.write(
                "\(topics.counted("topic")), \(records.counted("record")) and "
                    + "\(plan.offsets.count.counted("group")) \(onlyChecks ? "checked" : "restored"), "
                    + "as of \(UTCTime.text(plan.backup.time))\n")
        }
        var object = JSONObject(session.output)
        object.add("time", plan.backup.time.rawValue)
        object.add("topics", Int64(topics))
        object.add("records", records)
        object.add("groups", Int64(plan.offsets.count))
        object.end()
    }
}
