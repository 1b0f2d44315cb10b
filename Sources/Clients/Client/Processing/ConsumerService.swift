internal import ApusPrimitives
internal import ApusRecordFormat

/// Runs one call of `Kafka.process`: a `Processor` whose handler retries a record, and then moves it
/// to the next topic of a `RetryPlan`.
struct ConsumerService: Sendable {
    let kafka: Kafka
    let plan: RetryPlan
    let settings: ConsumerSettings
    let handler: @Sendable (RawRecord) async throws -> Void

    private var cluster: Cluster { kafka.cluster }
    private var copies: FailedRecords { FailedRecords(kafka: kafka, plan: plan) }

    /// - Parameter steps: those of the handler's codecs.
    func run(
        concurrency: Int, order: ProcessingOrder,
        preparing steps: (key: CodecPreparation?, value: CodecPreparation?)
    ) async throws {
        let processor = try Processor(
            kafka, concurrency: concurrency, order: order, grace: kafka.settings.closeTimeout,
            dueTime: { plan.dueTime(of: $0, now: $1) }, handler: { try await handle($0, $1) })
        guard plan.targets.isEmpty || kafka.settings.producer.acks != .none else {
            throw KafkaError(.invalidSettings, "retry topics and dead letters need acks=1 or all")
        }
        if !plan.targets.isEmpty {
            try await kafka.cluster.awaitStart(within: settings.outageTimeout)
        }
        try await copies.createTopics()
        let hooks = ConsumerHooks(assigned: { change in
            do { try await rewindRetryTopics(of: change) } catch { processor.fail(error) }
        })
        try await processor.run(
            plan.stages.map(\.topic), group: plan.group, settings, preparing: steps, hooks: hooks)
    }

    /// Wherever the group starts in the source, it must not skip its own retries.
    private func rewindRetryTopics(of change: PartitionChange) async throws {
        let retries = change.partitions.filter { $0.topic.exact != plan.stages[0].topic.exact }
        guard settings.start != .earliest, !retries.isEmpty else { return }
        let committed = try await kafka.admin.committedOffsets(of: plan.group)
        for partition in retries where committed[partition] == nil {
            try? change.consumer.seek(partition, to: .earliest)
        }
    }

    /// Returns false if the partition is given up before the record is finished.
    private func handle(_ record: RawRecord, _ wait: RetryWait) async throws -> Bool {
        if plan.isForeign(record) { return true }
        var failures = 0
        while true {
            do {
                try await handler(record)
                // A cancelled handler may have returned before its work was complete.
                return !Task.isCancelled
            } catch {
                // A handler that was cancelled says nothing about its record.
                try Task.checkCancellation()
                failures += 1
                cluster.events.post(
                    .handlerFailed, .warning,
                    "offset \(record.place.offset) of \(record.batch.partition): \(error)")
                let stage = plan.stages[plan.stage(of: record)]
                guard !RetryPlan.isFatal(error), let pause = stage.pause(afterFailures: failures)
                else { return try await copy(record, after: error, wait) }
                guard try await wait.pause(milliseconds: pause) else { return false }
            }
        }
    }

    /// Waits out an outage of the next topic. Returns false if the partition is given up meanwhile.
    private func copy(_ record: RawRecord, after error: any Error, _ wait: RetryWait)
        async throws -> Bool
    {
        if plan.copy(of: record, error: error, now: cluster.clock.wall()) == nil { throw error }
        let end = cluster.clock.monotonic().adding(milliseconds: settings.outageLimit)
        while true {
            do {
                try await copies.write(record, error: error)
                return true
            } catch let failure as KafkaError
                where failure.isOutage && cluster.clock.monotonic() < end
            {
                guard try await wait.pause(milliseconds: 1000) else { return false }
            }
        }
    }
}
