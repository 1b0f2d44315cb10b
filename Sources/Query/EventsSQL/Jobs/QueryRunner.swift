internal import ApusCodecs
package import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// One instance: it runs each persistent query of a catalog as a stream job, and reports on them.
///
/// Inputs: the catalog, which it reads twice a second. Effects: it stops the jobs of queries that have ended or changed,
/// then starts those that are missing, and then reports the revision. A query that fails is started again after a pause,
/// and the others go on. While the catalog cannot be read, the jobs stay as they are. `FollowedCatalog` has the rules for
/// a catalog that has lost entries.
package final class QueryRunner: Sendable {
    private struct Slot {
        let query: PersistentQuery
        let failures = ExpressionFailures()
        /// With the counts of the attempts that have ended.
        var past: QueryStatus
        var job: StreamJob?
        var hasCheckedStarts = false

        var status: QueryStatus {
            var status = past
            (status.failedExpressions, status.lastFailure) = failures.summary
            guard let now = job?.status else { return status }
            status.lateRecords += now.lateRecords
            status.deadLetters += now.deadLetters
            // It has failed until it has got past the cause.
            if past.state == .failed, now.commits == 0 { return status }
            (status.state, status.reason) = (
                QueryStatus.State(rawValue: now.phase.description) ?? .starting, now.reason
            )
            return status
        }
    }

    private typealias Running = (query: PersistentQuery, task: Task<Void, any Error>)

    private static let pollMilliseconds: Int64 = 500
    /// With more queries than this, they share the memory of so many.
    private static let fullSizeQueries = 4

    private let catalogLog: CatalogLog
    private let runtime: EventRuntime
    private let name: String
    private let warn: @Sendable (String) -> Void
    private let slots = Watched<[Slot]>([])
    private let revision = Watched(0)
    private let catalogProblem = Watched<String?>(nil)

    /// - Parameter warn: gets failures, dead letters and late records, in sentences.
    package init(_ catalogLog: CatalogLog, warn: @escaping @Sendable (String) -> Void) throws {
        (self.catalogLog, runtime, self.warn) = (catalogLog, catalogLog.runtime, warn)
        let log = try catalogLog.log
        name =
            log.backend.store != nil
            ? "store" : log.instance ?? "\(UUID128.random(runtime.world.random))"
    }

    /// Of the queries on this instance, by their ids.
    package var statuses: [(id: String, status: QueryStatus)] {
        slots.value.map { ($0.query.id, $0.status) }
    }
    /// Why the catalog cannot be read at present, or what it has lost.
    package var problem: String? { catalogProblem.value }

    /// Throws if it cannot start. With a stop point it also throws a query's error.
    ///
    /// - Parameter started: is called once it has reported and read the catalog.
    package func run(until stop: StopPoint, started: () -> Void = {}) async throws {
        // Before the catalog is read, so that whoever ends a query from then on waits for this instance.
        try await catalogLog.publish(report(isRunning: true))
        var failure: (any Error)?
        do {
            let catalog = try await catalogLog.catalog()
            started()
            try await withThrowingTaskGroup { group in
                group.addTask { try await self.keepReporting() }
                group.addTask {
                    if stop.isAtEnd {
                        try await self.runToEnd(catalog)
                    } else {
                        try await self.follow(catalog)
                    }
                }
                if !stop.isAtEnd { group.addTask { try await self.keepRemoving() } }
                try await group.next()
                group.cancelAll()
            }
        } catch { failure = error }
        await reportStop()
        if let failure { throw failure }
    }

    // MARK: Queries

    private func runToEnd(_ catalog: SQLCatalog) async throws {
        adopt(catalog)
        // The topics that are not at their end, because a query that leads to them has failed.
        var (unfinished, failure): (Set<String>, (any Error)?) = ([], nil)
        for round in catalog.queriesInOrder {
            await withTaskGroup(of: (String, any Error)?.self) { group in
                for query in round {
                    if query.sources.contains(where: { unfinished.contains($0.topic) }) {
                        unfinished.insert(query.sink.topic)
                        continue
                    }
                    group.addTask {
                        do { try await self.attempt(query, until: .end) } catch {
                            return (query.sink.topic, error)
                        }
                        return nil
                    }
                }
                for await case (let topic, let error)? in group {
                    unfinished.insert(topic)
                    failure = failure ?? error
                }
            }
        }
        if let failure { throw failure }
    }

    private func follow(_ first: SQLCatalog) async throws {
        var followed = FollowedCatalog(first)
        var running: [Running] = []
        var isUnreadable = false
        while !Task.isCancelled {
            let catalog = followed.catalog
            await stop(running.filter { !catalog.queries.contains($0.query) })
            running.removeAll { !catalog.queries.contains($0.query) }
            adopt(catalog)
            for query in catalog.queries
            where !running.contains(where: { $0.query.job == query.job }) {
                running.append((query, runtime.task { try await self.keepRunning(query) }))
            }
            do {
                try await runtime.sleep(milliseconds: Self.pollMilliseconds)
                followed.update(to: try await catalogLog.catalog())
                isUnreadable = false
                let problem = followed.problem
                if catalogProblem.update({ exchange(&$0, with: problem) }) != problem, let problem {
                    warn(problem)
                }
            } catch  where !Task.isCancelled {
                catalogProblem.update { $0 = "\(error)" }
                if !exchange(&isUnreadable, with: true) {
                    warn("cannot read the catalog, and keeps trying: \(error)")
                }
            } catch {
                break
            }
        }
        await stop(running)
        throw CancellationError()
    }

    private func stop(_ running: [Running]) async {
        for (_, task) in running { task.cancel() }
        for (_, task) in running { _ = await task.result }
    }

    private func adopt(_ catalog: SQLCatalog) {
        slots.update { slots in
            slots = catalog.queries.map { query in
                slots.first { $0.query == query }
                    ?? Slot(query: query, past: QueryStatus(job: query.job, state: .starting))
            }
        }
        revision.update { $0 = catalog.revision }
    }

    private func keepRunning(_ query: PersistentQuery) async throws {
        var backoff = Backoff(1000...30_000)
        while true {
            let start = runtime.now
            try? await attempt(query, until: .cancelled)
            if runtime.now.milliseconds(since: start) > 300_000 { backoff.reset() }
            try await runtime.sleep(milliseconds: backoff.next())
        }
    }

    private func attempt(_ query: PersistentQuery, until stop: StopPoint) async throws {
        guard let slot = slots.value.first(where: { $0.query.job == query.job }) else { return }
        do {
            var job = try await catalogLog.job(of: query, counting: slot.failures)
            job.memoryDivisor = 1 + (slots.value.count - 1) / Self.fullSizeQueries
            if !slot.hasCheckedStarts {
                for sentence in try await catalogLog.missedStarts(of: query, as: job) {
                    warn("the query \(query.id) \(sentence)")
                }
                update(query) { $0.hasCheckedStarts = true }
            }
            // A query that has ended meanwhile may have lost its state, and would begin again.
            guard try await catalogLog.catalog().queries.contains(query) else { return }
            update(query) { $0.job = job }
            try await catalogLog.log(for: query).run(job, until: stop)
        } catch  where !Task.isCancelled {
            let reason = catalogLog.explanation(of: error, in: query)
            if reason != slot.past.reason {
                warn(
                    "the query \(query.id) has failed\(stop.isAtEnd ? "" : ", and keeps trying"): \(reason)"
                )
            }
            update(query) { slot in
                (slot.past, slot.job) = (slot.status, nil)
                (slot.past.state, slot.past.reason) = (.failed, reason)
            }
            guard let own = error as? EventLogError, !own.isOutcomeUnknown else { throw error }
            throw EventLogError(own.kind, reason, cause: own.cause)
        }
    }

    private func update(_ query: PersistentQuery, _ change: (inout Slot) -> Void) {
        slots.update { slots in
            if let index = slots.firstIndex(where: { $0.query.job == query.job }) {
                change(&slots[index])
            }
        }
    }

    private func keepRemoving() async throws {
        var hasWarned = false
        while true {
            try await runtime.sleep(milliseconds: InstanceReport.intervalMilliseconds)
            do { try await catalogLog.removeRetired() } catch {
                if !Task.isCancelled, (error as? EventLogError)?.kind != .unavailable,
                    !exchange(&hasWarned, with: true)
                {
                    warn("cannot delete the state of ended queries, and keeps trying: \(error)")
                }
            }
        }
    }

    // MARK: Reports

    private func report(isRunning: Bool) -> InstanceReport {
        InstanceReport(
            instance: name, revision: revision.value, isRunning: isRunning,
            queries: slots.value.map(\.status))
    }

    private func keepReporting() async throws {
        var (last, lastTime): (InstanceReport?, MonotonicTime) = (nil, runtime.now)
        var seen: [QueryStatus] = []
        var hasWarned = false
        // The last warnings give the final counts.
        defer { warnOfCounts(since: []) }
        while true {
            try await runtime.sleep(milliseconds: Self.pollMilliseconds)
            seen = warnOfCounts(since: seen)
            let (report, age) = (report(isRunning: true), runtime.now.milliseconds(since: lastTime))
            let isUrgent =
                report.revision != last?.revision
                || report.queries.map(\.state) != last?.queries.map(\.state)
            guard isUrgent || age >= (report == last ? InstanceReport.intervalMilliseconds : 3000)
            else { continue }
            do {
                try await catalogLog.publish(report)
                (last, lastTime, hasWarned) = (report, runtime.now, false)
            } catch {
                if Task.isCancelled || exchange(&hasWarned, with: true) { continue }
                warn("cannot report, so others take this instance for stopped: \(error)")
            }
        }
    }

    /// Warns of each count when it has gained a digit. Returns the counts for the next call.
    @discardableResult private func warnOfCounts(since seen: [QueryStatus]) -> [QueryStatus] {
        slots.value.map { slot in
            let (status, before) = (slot.status, seen.first { $0.job == slot.query.job })
            for sentence in status.warnings(
                since: before,
                letters: "the reasons are in the headers of \(slot.query.deadLetters)")
            {
                warn("the query \(slot.query.id) \(sentence)")
            }
            return status
        }
    }

    /// In a task of its own, because the caller's has been cancelled.
    private func reportStop() async {
        let writing = runtime.task { [self] in
            try await catalogLog.publish(report(isRunning: false))
        }
        let limit = runtime.task { [runtime] in
            try await runtime.sleep(milliseconds: 2000)
            writing.cancel()
        }
        _ = await writing.result
        limit.cancel()
    }
}

extension QueryStatus {
    /// The rest of a sentence for each count that has gained a digit.
    func warnings(since before: QueryStatus?, letters: @autoclosure () -> String) -> [String] {
        func hasGrown(_ count: KeyPath<QueryStatus, Int>) -> Bool {
            let digits = [before?[keyPath: count] ?? 0, self[keyPath: count]].map {
                $0 == 0 ? 0 : "\($0)".count
            }
            return digits[1] > digits[0]
        }
        var sentences: [String] = []
        if hasGrown(\.deadLetters) {
            sentences.append("has set \(deadLetters.counted("record")) aside; \(letters())")
        }
        if hasGrown(\.lateRecords) {
            sentences.append(
                "has got \(lateRecords.counted("record")) after the grace period, too late for a window or a join"
            )
        }
        if hasGrown(\.failedExpressions) {
            sentences.append(
                "has had \(failedExpressions.counted("failure")) of expressions, the last at \(lastFailure?.printable ?? "")"
            )
        }
        return sentences
    }
}
