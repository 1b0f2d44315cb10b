internal import ApusPrimitives
internal import ApusRecordFormat

extension KafkaEvent.Kind {
    /// A share group was not told that records are finished, or did not renew their locks. They may
    /// be delivered again.
    public static let acknowledgementFailed = Self("acknowledgementFailed")
    /// A share group has lent a record batch that is damaged or too large. Its records are released.
    public static let recordsUnreadable = Self("recordsUnreadable")
}

extension Kafka {
    /// Calls `handler` for records of a topic as a member of a share group, until the task is
    /// cancelled. Any number of members can work on one partition, and records have no order.
    ///
    ///     try await kafka.work(on: mails, shareGroup: "mailers", concurrency: 16) { record in
    ///         try await send(record.value)
    ///     }
    ///
    /// A record is accepted when its handler returns. If the handler throws, the record is released
    /// and delivered again, up to the group's `share.delivery.count.limit`. `UnprocessableRecord` and
    /// a failure to decode reject it for good. Its lock is renewed for up to `maxPollInterval`.
    /// While a codec waits for a schema registry, the record is kept and its lock is renewed.
    ///
    /// When the task is cancelled, records that were not begun are released. Running handlers have
    /// `closeTimeout` to finish before they are cancelled too, which releases their records even if
    /// they return. Then the member sends its last acknowledgements and leaves.
    ///
    /// - Parameters:
    ///   - concurrency: the most handlers that run at once.
    ///   - settings: nil for the client's. Where the group starts and whether it reads only committed
    ///     records are settings of the group, so `start` and `readsCommitted` have no effect.
    /// - Throws: `CancellationError` after a shutdown, and otherwise what ended the work. The kind is
    ///   `unsupported` if the cluster has share groups switched off.
    public func work<Key, Value>(
        on topic: KafkaTopic<Key, Value>, shareGroup: String, concurrency: Int = 1,
        settings: ConsumerSettings? = nil,
        _ handler: @escaping @Sendable (ConsumerRecord<Key, Value>) async throws -> Void
    ) async throws {
        let codecs = Codecs(topic.key, topic.value)
        let consumer = try join(shareGroup, [topic.name], concurrency: concurrency, settings) {
            [events = cluster.events] in events.post($0)
        }
        let preparation = RecordPreparation(topic.key, topic.value).map {
            PreparationAttempts($0, consumer.settings, cluster)
        }
        try await work(consumer, preparation) {
            try await handler(ConsumerRecord(raw: $0, codecs: codecs))
        }
    }

    /// Handlers run in unstructured tasks, because they outlast the cancellation of the call.
    private func work(
        _ consumer: ShareConsumer, _ preparation: PreparationAttempts?,
        _ handler: @escaping @Sendable (RawRecord) async throws -> Void
    ) async throws {
        let handlers = TaskSet(on: cluster.executor)
        do {
            while true {
                for loan in try await consumer.start() {
                    handlers.start { [self] in
                        let isReady = await consumer.prepare(loan, with: preparation)
                        let type = isReady ? await run(handler, loan.record) : .release
                        consumer.finish([loan], as: type)
                    }
                }
            }
        } catch {
            consumer.stop()
            let deadline = cluster.clock.monotonic().adding(settings.closeTimeout)
            await cluster.task { [cluster] in
                let limit = cluster.task {
                    try? await cluster.timers.sleep(until: deadline)
                    await handlers.close()
                }
                await handlers.wait()
                limit.cancel()
                await limit.value
            }.value
            await consumer.close(within: settings.closeTimeout)
            throw error
        }
    }

    private func run(_ handler: (RawRecord) async throws -> Void, _ record: RawRecord) async
        -> AcknowledgeType
    {
        do {
            try await handler(record)
            // A cancelled handler may have returned before its work was complete.
            return Task.isCancelled ? .release : .accept
        } catch {
            if Task.isCancelled { return .release }
            cluster.events.post(
                .handlerFailed, .warning,
                "offset \(record.place.offset) of \(record.batch.partition), delivery "
                    + "\(record.batch.deliveryCount): \(error)")
            return RetryPlan.isFatal(error) ? .reject : .release
        }
    }

    /// For `apus`, which prints a batch at a time: reads as a member of a share group until `body`
    /// says to stop or `limit` records are accepted.
    ///
    /// - Parameter body: is called at least four times a second, with no records if there are none.
    ///   Returns how many it has finished, from the first on, and whether to go on. It gets the
    ///   others again. They stay locked meanwhile, because releasing them would use up a delivery.
    package nonisolated(nonsending) func takeBatches(
        of topics: [String], shareGroup: String, limit: Int,
        report: @escaping @Sendable (KafkaEvent) -> Void,
        _ body:
            nonisolated(nonsending) (ConsumerBatch<KafkaBytes?, KafkaBytes?>) async throws -> (
                finished: Int, goesOn: Bool
            )
    ) async throws {
        var patient = settings.consumer
        // One call of `body` may wait this much longer for a schema registry.
        patient.maxPollInterval += patient.outageTimeout ?? .zero
        let consumer = try join(shareGroup, topics, concurrency: 100, limit: limit, patient, report)
        let codecs = Codecs(RecordCodec<KafkaBytes?>.bytes, RecordCodec<KafkaBytes?>.bytes)
        var (left, failure): (Int, (any Error)?) = (limit, nil)
        var loans: [Loan] = []
        do {
            while left > 0 {
                if loans.isEmpty {
                    loans = try await consumer.start(
                        by: cluster.clock.monotonic().adding(milliseconds: 250))
                }
                let (finished, goesOn) = try await body(
                    ConsumerBatch(records: loans.map(\.record), codecs: codecs))
                left = goesOn ? left - finished : 0
                // First, so that the acknowledgements do not fetch more.
                if left == 0 { consumer.stop() }
                consumer.finish(Array(loans.prefix(finished)), as: .accept)
                loans.removeFirst(finished)
                if left > 0, !loans.isEmpty {
                    consumer.extendLocks(whilePreparing: loans)
                    await cluster.pause(milliseconds: 200)
                }
            }
        } catch {
            failure = error
        }
        consumer.stop()
        consumer.finish(loans, as: .release)
        // The last batch is acknowledged only now, so this waits as long as for any request.
        await consumer.close(within: settings.consumer.outageTimeout ?? settings.closeTimeout)
        if let failure { throw failure }
    }

    private func join(
        _ group: String, _ topics: [String], concurrency: Int, limit: Int = .max,
        _ given: ConsumerSettings?, _ report: @escaping @Sendable (KafkaEvent) -> Void
    ) throws -> ShareConsumer {
        try Processor.check(concurrency: concurrency)
        let machine = ShareMachine(
            group: group, memberID: try newMemberID(in: group, .topics(topics)),
            topics: topics.exactSet.sortedTexts, concurrency: concurrency, limit: limit,
            try completed(given))
        return ShareConsumer(machine, cluster, report: report)
    }
}
