internal import ApusCatalogs
internal import ApusCodecs
package import ApusEvents
internal import ApusPrimitives
internal import ApusSQL
internal import LogCore

/// One instance: it runs each persistent query of a catalog as a stream job, and reports on them.
///
/// Its `CatalogInstance` starts and stops the jobs. `FollowedCatalog` has the rules for a catalog that has lost entries.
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

    private enum Ending {
        case stopped
        /// The catalog has to be read again, because the query's job has been replaced or has to wait.
        case restarted
    }

    /// With more queries than this, they share the memory of so many.
    private static let fullSizeQueries = 4

    private let catalogLog: CatalogLog
    private let runtime: EventRuntime
    private let instance: CatalogInstance<SQLCatalog, QueryStatus>
    private let warn: @Sendable (String) -> Void
    private let slots = Watched<[Slot]>([])
    /// The counts at the last warnings.
    private let seen = Watched<[QueryStatus]>([])

    /// - Parameter warn: gets failures, dead letters and late records, in sentences.
    package init(_ catalogLog: CatalogLog, warn: @escaping @Sendable (String) -> Void) throws {
        (self.catalogLog, runtime, self.warn) = (catalogLog, catalogLog.runtime, warn)
        instance = try CatalogInstance(catalogLog.topics, warn: warn)
    }

    /// Of the queries on this instance, by their ids.
    package var statuses: [(id: String, status: QueryStatus)] {
        slots.value.map { ($0.query.id, $0.status) }
    }
    /// Why the catalog cannot be read at present, or what it has lost.
    package var problem: String? { instance.problem }

    /// Throws if it cannot start. With a stop point it also throws a query's error.
    ///
    /// - Parameter started: is called once it has reported and read the catalog.
    package func run(until stop: StopPoint, started: () -> Void = {}) async throws {
        // The last warnings give the final counts.
        defer { warnOfCounts(since: []) }
        let statuses: @Sendable (Bool) -> [QueryStatus] = {
            $0 ? self.statusesToReport() : self.statuses.map(\.status)
        }
        try await instance.run(statuses: statuses, started: started) { catalog in
            if stop.isAtEnd { return try await self.runToEnd(from: catalog) }
            try await withThrowingTaskGroup { group in
                group.addTask { try await self.follow(catalog) }
                group.addTask { try await self.keepRemoving() }
                try await group.next()
                group.cancelAll()
            }
        }
    }

    // MARK: Queries

    private func runToEnd(from first: SQLCatalog) async throws {
        var catalog = first
        while try await !runToEnd(catalog) { catalog = try await catalogLog.catalog() }
    }

    /// Returns false if another pass is needed.
    private func runToEnd(_ catalog: SQLCatalog) async throws -> Bool {
        adopt(catalog)
        instance.didAdopt(catalog)
        // The topics that are not at their end, because a query that leads to them has failed.
        var (unfinished, failure): (Set<String>, (any Error)?) = ([], nil)
        let hasRestarted = Watched(false)
        for round in catalog.queriesInOrder where !hasRestarted.value {
            await withTaskGroup(of: (String, any Error)?.self) { group in
                for query in round {
                    if query.sources.contains(where: { unfinished.contains($0.topic) }) {
                        unfinished.insert(query.sink.topic)
                        continue
                    }
                    group.addTask {
                        do {
                            if try await self.attempt(query, until: .end) == .restarted {
                                hasRestarted.update { $0 = true }
                            }
                        } catch {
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
        if hasRestarted.value { return false }
        if let failure { throw failure }
        return true
    }

    private func follow(_ first: SQLCatalog) async throws {
        var followed = FollowedCatalog(first)
        try await instance.follow(
            first,
            settle: { read in
                followed.update(to: read)
                return (followed.catalog, followed.problem)
            }, items: \.queries, adopt: adopt,
            attempt: { query in
                _ = try? await self.attempt(query, until: .cancelled)
                return true
            })
    }

    private func adopt(_ catalog: SQLCatalog) {
        slots.update { slots in
            slots = catalog.queries.map { query in
                slots.first { $0.query == query }
                    ?? Slot(query: query, past: QueryStatus(job: query.job, state: .starting))
            }
        }
    }

    private func run(_ slot: Slot, until stop: StopPoint) async throws -> Ending {
        let query = slot.query
        while try await !catalogLog.hasTurn(query) {
            // The removal waits for this instance too, which adopts a new revision only between its passes.
            if stop.isAtEnd { return .restarted }
        }
        var job = try await catalogLog.job(of: query, counting: slot.failures)
        job.memoryDivisor = 1 + (slots.value.count - 1) / Self.fullSizeQueries
        if !slot.hasCheckedStarts {
            for sentence in try await catalogLog.missedStarts(of: query, as: job) {
                warn("the query \(query.id) \(sentence)")
            }
            update(query) { $0.hasCheckedStarts = true }
        }
        // A query that has ended meanwhile may have lost its state, and would begin again.
        guard try await catalogLog.catalog().queries.contains(query) else {
            return query.rebuild == nil ? .stopped : .restarted
        }
        if query.rebuild == .clearing {
            try await catalogLog.clear(query, with: job)
            try await catalogLog.restart(query, as: .cleared)
            return .restarted
        }
        update(query) { $0.job = job }
        do { try await catalogLog.log(for: query).run(job, until: stop) } catch {
            guard let reason = catalogLog.reasonToRebuild(query, after: error) else {
                throw error
            }
            warn(
                "the query \(query.id) deletes its rows and computes them again, because \(reason)")
            try await catalogLog.restart(query, as: .clearing)
            return .restarted
        }
        return .stopped
    }

    private func attempt(_ query: PersistentQuery, until stop: StopPoint) async throws -> Ending {
        guard let slot = slots.value.first(where: { $0.query.job == query.job }) else {
            return .stopped
        }
        do {
            return try await run(slot, until: stop)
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
            throw EventLogError(own.kind, reason, cause: own.cause, refusal: own.refusal)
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

    private func statusesToReport() -> [QueryStatus] {
        let now = warnOfCounts(since: seen.value)
        seen.update { $0 = now }
        return now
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
