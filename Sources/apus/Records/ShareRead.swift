internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// `apus consume --share-group`: prints records as a member of a share group.
///
/// A record is accepted after it was written to standard output, so the group prints each at least
/// once. A queue has no end: this waits until the limit is reached or it is stopped.
struct ShareRead {
    let group: String
    let limit: Int?
    /// Whether it fails if `limit` records have not come within the timeout.
    let needsLimit: Bool
    var printer: RecordPrinter

    func run(_ topics: [String], _ session: ClusterSession) async throws -> ExitCode {
        var warning = await warningOfSkippedRecords(session)
        let notes = Notes()
        var (shown, isLate) = (0, false)
        defer { for sentence in notes.take() { tell(sentence, session) } }
        return try await Kafka.reading(session.cluster, committed: false) { kafka in
            try await kafka.takeBatches(
                of: topics, shareGroup: group, limit: limit ?? .max,
                report: { notes.add($0.message) }
            ) { batch in
                for sentence in notes.take() {
                    tell(sentence, session)
                    // Only once it has joined, which shows that the cluster has share groups.
                    if let warning = warning.take() { tell(warning, session) }
                }
                try await printer.write(batch, session.output)
                session.output.flush()
                guard session.output.isOpen else { return (false, false) }
                shown += batch.count
                isLate = needsLimit && session.cluster.clock.monotonic() > session.deadline
                return (true, !isLate && !session.shell.stop.isMade)
            }
            if isLate, shown != limit { throw ClientError.tooFew(shown, of: limit) }
            notes.add("left after \(shown.counted("record"))")
            return .success
        }
    }

    /// Kafka's default surprises people who produce first.
    private func warningOfSkippedRecords(_ session: ClusterSession) async -> String? {
        let name = "share.auto.offset.reset"
        guard case .failure(.missing)? = try? await session.admin.describe(groups: [group])[group],
            let settings = try? await session.admin.settings(of: .group(group)),
            settings.contains(where: { $0.name == name && $0.value == "latest" })
        else { return nil }
        return "it is new and skips the records that are there (\(name)=latest); apus group "
            + "reset-offsets moves it back"
    }

    private func tell(_ sentence: String, _ session: ClusterSession) {
        session.note("share group \"\(group)\": \(sentence)")
    }
}
