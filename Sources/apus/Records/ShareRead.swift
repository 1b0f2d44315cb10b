internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSchemaClient

/// `apus consume --share-group`: prints records as a member of a share group.
///
/// A record is accepted after it was written to standard output, so the group prints each at least
/// once. A queue has no end: this waits until the limit is reached or it is stopped.
///
/// A record that is given back loses one of its deliveries. So this takes none while a codec is missing
/// or the schema registry is unusable at the start. It keeps those that it has through a later outage,
/// and while its output's disk is full. A registry's refusal ends the command, because waiting would
/// keep the records from members that may read them.
struct ShareRead {
    let group: String
    let limit: Int?
    /// Whether it fails if `limit` records have not come within the timeout.
    let needsLimit: Bool
    var printer: RecordPrinter

    func run(_ topics: [String], _ session: ClusterSession) async throws -> ExitCode {
        // Any batch may need them, and it is acquired before its codec is known.
        for codec in [Compression.zstd, .lz4] { _ = try codec.compress(Bytes("probe")) }
        try await printer.decoder?.checkRegistry()
        var warning = await warningOfSkippedRecords(session)
        let notes = Notes()
        var (shown, isLate) = (0, false)
        var isWaiting = false
        var refusal: SchemaRegistryError?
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
                let (count, failure) = try await print(batch, session.output)
                guard session.output.isOpen || session.output.isFull else { return (0, false) }
                if let failure, !Self.isOutage(failure) {
                    // It is thrown once the printed records are accepted.
                    refusal = failure
                    return (count, false)
                }
                let condition =
                    session.output.isFull
                    ? "the output's disk has room"
                    : failure.map { "they can be decoded: \($0.sentence)" }
                if let condition, !isWaiting {
                    tell("keeping its records until \(condition)", session)
                }
                isWaiting = condition != nil
                shown += count
                isLate = needsLimit && session.cluster.clock.monotonic() > session.deadline
                return (count, !isLate && !session.shell.stop.isMade)
            }
            if let refusal { throw refusal }
            if isLate, shown != limit { throw ClientError.tooFew(shown, of: limit) }
            notes.add("left after \(shown.counted("record"))")
            return .success
        }
    }

    /// The registry has responded at the start, so a page that is not its own comes from a proxy.
    private static func isOutage(_ error: SchemaRegistryError) -> Bool {
        error.kind == .unavailable || error.kind == .malformedResponse
    }

    /// Prints up to the first record for which the registry cannot be asked. None counts as printed if
    /// the output fails.
    private nonisolated(nonsending) func print(
        _ batch: ConsumerBatch<KafkaBytes?, KafkaBytes?>, _ output: Output
    ) async throws -> (count: Int, failure: SchemaRegistryError?) {
        output.resume()
        guard output.isOpen else { return (0, nil) }
        var (count, failure) = (0, SchemaRegistryError?.none)
        do {
            for record in batch {
                try await printer.write(record, output)
                count += 1
            }
        } catch let error as SchemaRegistryError {
            failure = error
        }
        output.flush()
        return (output.isOpen ? count : 0, failure)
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
