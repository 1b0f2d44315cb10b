internal import ApusArguments
internal import ApusClient
internal import ApusClusterBackup
internal import ApusPrimitives

/// `apus backup`: copies a running cluster into a directory or a bucket.
struct BackupCommand: ClusterCommand {
    static let help = """
        usage: apus backup DIRECTORY [OPTION]...

        Copies a running cluster: topics, settings, ACLs, quotas, committed records and
        group offsets. Every transaction is in the backup as a whole or not at all.
        Run it again to copy what is new. Deleted topics stay in the backup as kept
        copies until apus prune removes them. If it fails or is killed, the directory
        still holds the last backup. A backup that lacks a chosen topic is kept, but
        ends with exit code 1. --timeout applies to each request.

          -t, --topic TOPIC       only this topic; may be a glob pattern, and repeated
          --exclude-topic TOPIC   leaves this topic out; likewise
          --full                  copies all records again
          --accept-loss           goes on although the cluster has lost its history,
                                  and keeps a copy of the last backup
          --transaction-wait T    how long to wait for an open transaction; default 16m

        \(BackupLocation.help)

          $ apus backup /mnt/backups/kafka
          $ apus backup s3://backups/kafka

        """

    static let options =
        [Option("--full"), Option("--accept-loss"), Option("--transaction-wait", "T")]
        + TopicChoice.options + BackupLocation.options

    private let location: BackupLocation
    private let request: BackupRun.Request

    init(_ options: Options) throws(UsageError) {
        location = try BackupLocation(options)
        request = BackupRun.Request(
            topics: TopicChoice(options), isFull: options.has("--full"),
            acceptsLoss: options.has("--accept-loss"),
            // A minute more than the default of transaction.max.timeout.ms.
            transactionWait: try options.timeSpan("--transaction-wait") ?? 16 * 60_000)
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await location.open(for: .writing, session) { directory in
            let report = try await BackupRun.run(into: directory, request, session.forBackups)
            write(report, session)
            report.omissions.forEach(session.note)
            return report.omissions.isEmpty ? .success : .failed
        }
    }

    private func write(_ report: BackupRun.Report, _ session: ClusterSession) {
        let backup = report.backup
        let (copied, total) = (Int64(report.copiedBytes), backup.byteCount)
        let (topics, secrets) = (backup.userTopics.count, backup.settings.secrets)
        guard session.usesJSON else {
            let sizes = [copied, total].map { Cell.bytes($0).shown(isHuman: true) }
            session.output.write(
                "\(topics.counted("topic")) backed up: \(sizes[0]) copied, \(sizes[1]) in all\n")
            backup.kept.write(to: session.output)
            if secrets.isEmpty { return }
            return session.output.write(
                "\(secrets.count.counted("secret")) left out; apus restore --check lists them\n")
        }
        var object = JSONObject(session.output)
        object.add("time", backup.time.rawValue)
        object.add("topics", Int64(topics))
        object.add("copiedBytes", copied)
        object.add("bytes", total)
        object.add("secrets", Int64(secrets.count))
        object.add("hiddenTopics", each: report.hiddenTopics) { session.output.writeJSON($0) }
        object.add("warnings", each: report.omissions) { session.output.writeJSON($0) }
        object.add(kept: backup.kept, session.output)
        object.end()
    }
}
