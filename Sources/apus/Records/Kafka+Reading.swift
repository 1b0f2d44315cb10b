internal import ApusClient
internal import ApusPrimitives

extension Kafka {
    /// Runs `body` with a client over a command's cluster that reads as `consume` and `copy` do. Its
    /// errors become the `ClientError`s for which commands have advice and exit codes.
    static func reading(
        _ cluster: Cluster, committed: Bool, _ body: (Kafka) async throws -> ExitCode
    ) async throws -> ExitCode {
        do { return try await body(reader(cluster, committed: committed)) } catch let error
            as KafkaError
        {
            throw error.underlying
        }
    }

    static func reader(_ cluster: Cluster, committed: Bool) -> Kafka {
        let timeout = Duration.milliseconds(
            cluster.deadline.milliseconds(since: cluster.clock.monotonic()))
        var settings = KafkaSettings("")
        settings.closeTimeout = min(timeout, .seconds(5))
        settings.consumer.readsCommitted = committed
        settings.consumer.outageTimeout = timeout
        settings.consumer.failsOnMissingTopic = true
        settings.consumer.fetchMaxWait = .milliseconds(250)
        settings.consumer.maxDecompressedBytes = 1 << 30
        return Kafka(cluster, settings: settings)
    }
}

extension ConsumerRecords {
    /// Returns soon even if nothing comes, so that the command notices a signal, a closed output or
    /// its deadline.
    func nextBatchToPrint(limit: Int = .max) async throws -> ConsumerBatch<Key, Value>? {
        try await nextBatch(within: .milliseconds(250), limit: Swift.min(limit, 1 << 16))
    }
}

extension RecordPrinter {
    nonisolated(nonsending) func write(
        _ record: ConsumerRecord<KafkaBytes?, KafkaBytes?>, _ output: Output
    ) async throws {
        let (stored, partition) = record.stored
        let decoded = try await decoder?.decode(stored, of: partition)
        write(stored, decoded: decoded, of: partition, output)
    }
}

extension ClientError {
    /// For `--exactly`.
    static func tooFew(_ shown: Int, of limit: Int?) -> ClientError {
        .invalid(
            "\(shown) of \(limit.text) records arrived in time; raise --timeout to wait longer")
    }
}
