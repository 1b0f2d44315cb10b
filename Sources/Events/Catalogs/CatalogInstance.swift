package import ApusEvents
internal import ApusPrimitives
internal import ApusRevisions

/// One of the instances that do a catalog's work. Callable from any task.
///
/// Inputs: the catalog, which it reads twice a second. Effects: it stops the tasks of items that have ended or changed,
/// then starts those that are missing, and then reports the revision. An item that fails is started again after a pause,
/// and the others go on. While the catalog cannot be read, the tasks stay as they are. While it belongs to another site, none runs.
package final class CatalogInstance<Catalog: RevisedCatalog, Status: ReportedStatus>: Sendable {
    private static var pollMilliseconds: Int64 { 500 }

    private let topics: CatalogTopics<Catalog, Status>
    private let runtime: EventRuntime
    private let name: String
    private let warn: @Sendable (String) -> Void
    private let revision = Watched(0)
    private let catalogProblem = Watched<String?>(nil)
    private let wasRefused = Watched(false)

    /// - Parameter name: nil for the log's instance, or else a random one.
    package init(
        _ topics: CatalogTopics<Catalog, Status>, name: String? = nil,
        warn: @escaping @Sendable (String) -> Void
    ) throws {
        let log = try topics.log
        self.topics = topics
        self.warn = warn
        runtime = topics.runtime
        self.name =
            name ?? (log.backend.store != nil ? "store" : log.instance)
            ?? "\(UUID128.random(runtime.world.random))"
    }

    /// Why the catalog cannot be read at present, or what it has lost.
    package var problem: String? { catalogProblem.value }

    /// Reports for as long as `work` runs. Throws if it cannot start, and what `work` throws.
    ///
    /// - Parameters:
    ///   - statuses: is called twice a second.
    ///   - started: is called once it has reported and read the catalog, or waits for a promotion.
    package func run(
        statuses: @escaping @Sendable (_ isRunning: Bool) -> [Status], started: () -> Void,
        _ work: @escaping @Sendable (Catalog) async throws -> Void
    ) async throws {
        // Before the catalog is read, so that whoever ends an item from then on waits for this instance.
        var hasStarted = false
        while true {
            do {
                try await topics.publish(report(isRunning: true, statuses))
                break
            } catch  where error.isOfAnotherSite {
                if !exchange(&hasStarted, with: true) {
                    warn(
                        "the catalog belongs to another site, so nothing of it runs until this one is promoted"
                    )
                    started()
                }
                try await runtime.sleep(milliseconds: 2 * Self.pollMilliseconds)
            }
        }
        var failure: (any Error)?
        do {
            if let warning = try await topics.requireSync() { warn(warning) }
            let catalog = try await topics.catalog()
            if !hasStarted { started() }
            try await withThrowingTaskGroup { group in
                group.addTask { try await self.keepReporting(statuses) }
                group.addTask { try await work(catalog) }
                try await group.next()
                group.cancelAll()
            }
        } catch {
            failure = error
        }
        await reportStop(statuses)
        if let failure { throw failure }
    }

    /// Says that nothing runs here which had ended at the catalog's revision.
    package func didAdopt(_ catalog: Catalog) { revision.update { $0 = catalog.revisions.current } }

    /// Keeps a task running for each item, until its own task is cancelled.
    ///
    /// - Parameters:
    ///   - settle: gets what the topic has now. It returns the catalog to run, and what is wrong with the topic.
    ///   - items: the work of a catalog. An item that changes is stopped, and started again.
    ///   - adopt: is called after the stops, and before the starts.
    ///   - attempt: runs an item, and returns whether to try again.
    package func follow<Item: Equatable & Sendable>(
        _ first: Catalog, settle: (Catalog) -> (Catalog, problem: String?),
        items: (Catalog) -> [Item], adopt: (Catalog) -> Void,
        attempt: @escaping @Sendable (Item) async -> Bool
    ) async throws {
        var catalog = first
        var running: [(item: Item, task: Task<Void, any Error>)] = []
        var isUnreadable = false
        while !Task.isCancelled {
            var wanted = items(catalog)
            let hasNew = wanted.contains { item in !running.contains { $0.item == item } }
            if wasRefused.update({ exchange(&$0, with: false) }) || hasNew,
                await topics.belongsElsewhere()
            {
                wanted = []
            }
            await stop(running.filter { !wanted.contains($0.item) }.map(\.task))
            running.removeAll { !wanted.contains($0.item) }
            adopt(catalog)
            didAdopt(catalog)
            for item in wanted where !running.contains(where: { $0.item == item }) {
                let task = runtime.task { [runtime] in
                    try await runtime.keepTrying { await attempt(item) }
                }
                running.append((item, task))
            }
            do {
                try await runtime.sleep(milliseconds: Self.pollMilliseconds)
                let problem: String?
                (catalog, problem) = settle(try await topics.catalog())
                isUnreadable = false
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
        await stop(running.map(\.task))
        throw CancellationError()
    }

    private func stop(_ tasks: [Task<Void, any Error>]) async {
        for task in tasks { task.cancel() }
        for task in tasks { _ = await task.result }
    }

    // MARK: Reports

    private func report(isRunning: Bool, _ statuses: (Bool) -> [Status]) -> CatalogReport<Status> {
        CatalogReport(
            instance: name, revision: revision.value, isRunning: isRunning,
            statuses: statuses(isRunning))
    }

    private func keepReporting(_ statuses: (Bool) -> [Status]) async throws {
        var last: CatalogReport<Status>?
        var lastTime = runtime.now
        var hasWarned = false
        while true {
            try await runtime.sleep(milliseconds: Self.pollMilliseconds)
            let report = report(isRunning: true, statuses)
            let age = runtime.now.milliseconds(since: lastTime)
            let isUrgent =
                report.revision != last?.revision
                || report.statuses.map(\.phase) != last?.statuses.map(\.phase)
            let interval = report == last ? CatalogReport<Status>.intervalMilliseconds : 3000
            guard isUrgent || age >= interval else { continue }
            do {
                try await topics.publish(report)
                last = report
                lastTime = runtime.now
                hasWarned = false
            } catch {
                if error.isOfAnotherSite { wasRefused.update { $0 = true } }
                if Task.isCancelled || exchange(&hasWarned, with: true) { continue }
                warn("cannot report, so others take this instance for stopped: \(error)")
            }
        }
    }

    /// In a task of its own, because the caller's has been cancelled.
    private func reportStop(_ statuses: @escaping @Sendable (_ isRunning: Bool) -> [Status]) async {
        let writing = runtime.task { [self] in
            try await topics.publish(report(isRunning: false, statuses))
        }
        let limit = runtime.task { [runtime] in
            try await runtime.sleep(milliseconds: 2000)
            writing.cancel()
        }
        _ = await writing.result
        limit.cancel()
    }
}

extension EventRuntime {
    /// Makes attempts for as long as they return true, with growing pauses. Throws `CancellationError`.
    package nonisolated(nonsending) func keepTrying(
        _ attempt: nonisolated(nonsending) () async -> Bool
    ) async throws {
        var backoff = Backoff(1000...30_000)
        while true {
            let start = now
            guard await attempt() else { return }
            if now.milliseconds(since: start) > 300_000 { backoff.reset() }
            try await sleep(milliseconds: backoff.next())
        }
    }
}
