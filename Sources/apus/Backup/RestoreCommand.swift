internal import ApusArguments
internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives

/// `apus restore`: writes what `apus backup` copied into a cluster.
struct RestoreCommand: ClusterCommand {
    static let help = """
        usage: apus restore DIRECTORY [OPTION]...

        Checks a backup, and restores it into a cluster without topics. Records keep
        their partitions, order and timestamps. Offsets are new, and every group goes
        on at the same record. If it fails or is killed, run it again to continue.
        Start clients only after it has finished. A cluster with ACLs or quotas that the
        backup lacks is refused. --timeout applies to each request.

          --check                 only reads and checks the backup; needs no cluster
          --list                  only lists the topics of the backup and of its kept
                                  copies; needs no cluster
          --kept N                restores kept copy N instead of the latest backup
          -t, --topic TOPIC       restores only this topic, with its settings and group
                                  offsets, also into a live cluster. TOPIC may be a
                                  glob pattern; may be repeated
          --exclude-topic TOPIC   leaves this topic out; likewise
          --as NAME               another name for the one topic
          --no-offsets            does not restore group offsets
          --keep-expired          sets retention.ms=-1 on the topics that have records
                                  older than it. Otherwise it counts from the restore

        \(BackupLocation.help)

          $ apus restore /mnt/backups/kafka --check
          $ apus restore /mnt/backups/kafka -b new-cluster:9092
          $ apus restore /mnt/backups/kafka --topic orders --as orders-old

        """

    static let options = ownOptions + BackupLocation.options
    private static let ownOptions =
        [Option("--check"), Option("--list"), Option("--keep-expired")] + RestoreChoice.options

    private let location: BackupLocation
    private let onlyChecks: Bool
    private let onlyLists: Bool
    private let keepsExpired: Bool
    private let choice: RestoreChoice

    init(_ options: Options) throws(UsageError) {
        location = try BackupLocation(options)
        for other in Self.ownOptions.map(\.name) where other != "--list" {
            try options.refuse("--list", with: other)
        }
        onlyChecks = options.has("--check")
        onlyLists = options.has("--list")
        keepsExpired = options.has("--keep-expired")
        choice = try RestoreChoice(options)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await location.open(for: .reading, session) { directory in
            let manifest = try directory.completeManifest(note: session.note)
            if onlyLists {
                BackupListing.write(manifest, session)
                return .success
            }
            let plan = try await choice.plan(
                from: manifest, in: directory, checksCluster: !onlyChecks, session.forBackups)
            noteExpiredRecords(plan, session)
            warnOfUnreadRecords(plan, session)
            for secret in plan.backup.settings.secrets {
                session.note("the backup does not have \(secret); set it again after a restore")
            }
            let restore = RestoreRun(plan, keepsExpired: keepsExpired, session.forBackups) {
                _ = session.say($0)
            }
            let isComplete = onlyChecks ? true : try await restore.run()
            write(plan, session)
            return isComplete ? .success : .failed
        }
    }

    private func noteExpiredRecords(_ plan: BackupRestorePlan, _ session: ClusterSession) {
        let outcome = keepsExpired ? "it gets retention.ms=-1" : "their age counts from the restore"
        for (name, count) in plan.expired.sorted(by: { $0.key < $1.key }) {
            session.note(
                "topic \"\(name)\" has \(count.counted("record")) older than its retention.ms; \(outcome)"
            )
        }
    }

    private func warnOfUnreadRecords(_ plan: BackupRestorePlan, _ session: ClusterSession) {
        for (name, groups) in plan.overtakenGroups.sorted(by: { $0.key < $1.key }) {
            for group in groups.sorted() {
                session.note(
                    "records of topic \"\(name)\" were deleted before group \"\(group.text.printable)\" "
                        + "had read them; after a restore it goes on without them, and gets no error"
                )
            }
        }
    }

    private func write(_ plan: BackupRestorePlan, _ session: ClusterSession) {
        let (topics, records) = (plan.backup.userTopics.count, plan.counts.values.reduce(0, +))
        let expired = plan.expired.values.reduce(0, +)
        guard session.usesJSON else {
            return session.output.write(
                "\(topics.counted("topic")), \(records.counted("record")) and "
                    + "\(plan.groups.count.counted("group")) \(onlyChecks ? "checked" : "restored"), "
                    + "as of \(UTCTime.text(plan.backup.time))\n")
        }
        var object = JSONObject(session.output)
        object.add("time", plan.backup.time.rawValue)
        object.add("topics", Int64(topics))
        object.add("records", records)
        object.add("groups", Int64(plan.groups.count))
        object.add("expiredRecords", expired)
        object.end()
    }
}
