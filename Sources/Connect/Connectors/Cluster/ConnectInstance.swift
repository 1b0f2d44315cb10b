package import ApusCatalogs
internal import ApusConnectData
internal import ApusEvents
package import ApusPrimitives
internal import ApusRevisions

/// One instance: it runs each connector of a catalog that is not paused or stopped, and reports on them. Its
/// `CatalogInstance` starts and stops them.
///
/// It follows a catalog that has lost entries, and warns of the connectors that are gone. Their offsets stay, so they go
/// on once they are created again.
package final class ConnectInstance: Sendable {
    /// What its connectors have counted.
    package struct Totals: Sendable {
        package var records = 0
        package var setAside = 0

        fileprivate mutating func add(_ status: ConnectorStatus) {
            records += status.records
            setAside += status.setAside
        }
    }

    private struct Runs {
        var current: [(connector: StoredConnector, run: ConnectorRun)] = []
        var ended = Totals()

        mutating func keep(only wanted: [StoredConnector]) {
            for each in current where !wanted.contains(each.connector) {
                ended.add(each.run.status)
            }
            current.removeAll { !wanted.contains($0.connector) }
        }
    }

    private let cluster: ConnectCluster
    private let instance: CatalogInstance<ConnectCatalog, ConnectorStatus>
    private let report: ConnectorRun.Report
    private let upkeep: SecretsUpkeep
    private let retained = RetainedLogs()
    private let runs = Watched(Runs())
    private let name: String
    private let process: String
    private let hasWarnedOfNamesake = Watched(false)
    private let hasLost = Watched(false)

    /// - Parameter name: what statuses show as the worker's id. No other instance may have it.
    package init(_ cluster: ConnectCluster, name: String, report: @escaping ConnectorRun.Report)
        throws
    {
        self.cluster = cluster
        self.report = report
        self.name = name
        upkeep = SecretsUpkeep(cluster, report: report)
        process = "\(UUID128.random(cluster.host.runtime.world.random))"
        instance = try CatalogInstance(cluster.topics, name: name) {
            report(.warn, "connectors: \($0)")
        }
    }

    package var statuses: [ConnectorStatus] {
        let idle = retained.bytes
        return runs.value.current.map {
            var status = $0.run.status
            status.retainedBytes = idle[status.name.exact] ?? status.retainedBytes
            status.process = process
            return status
        }
    }

    /// What databases keep of their logs for the sources that are paused, stopped or failing, by their names.
    package var idleRetainedBytes: [ExactString: Int64] { retained.bytes }

    /// The newest report of each instance. Call it once this one has started, when that under its name must be its own.
    package func reports() async throws -> [CatalogReport<ConnectorStatus>] {
        let all = try await cluster.topics.reports()
        let own = all.first { $0.isRunning && $0.instance.exact == name.exact }
        if own?.statuses.contains(where: { $0.process != process }) == true,
            !hasWarnedOfNamesake.update({ exchange(&$0, with: true) })
        {
            report(
                .warn,
                "another gateway also runs connectors as \(name), so their statuses are wrong; give each its own "
                    + "connect.worker.id or advertised host name")
        }
        return all
    }

    /// True from when connectors are gone with the catalog's entries, until the catalog next changes.
    package var hasLostConnectors: Bool { hasLost.value }

    /// How many connectors have their secrets in the clear, because this instance has no key.
    package var exposedConnectors: Int { upkeep.exposedCount }

    /// With the connectors that have ended.
    package var totals: Totals {
        runs.update { runs in runs.current.reduce(into: runs.ended) { $0.add($1.run.status) } }
    }

    /// Why the catalog cannot be read at present.
    package var problem: String? { instance.problem }

    /// Throws if it cannot start, and `CancellationError`.
    ///
    /// - Parameter started: is called once it has reported and read the catalog.
    package func run(started: () -> Void = {}) async throws {
        defer { runs.update { $0.keep(only: []) } }
        let statuses: @Sendable (Bool) -> [ConnectorStatus] = { _ in self.statuses }
        try await instance.run(statuses: statuses, started: started) { first in
            let runtime = self.cluster.host.runtime
            let beside = [
                runtime.task { try await self.upkeep.run() },
                runtime.task { try await self.retained.keepAsking(self.cluster) { self.statuses } },
            ]
            defer { for task in beside { task.cancel() } }
            var known = first
            try await self.instance.follow(
                first,
                settle: { read in
                    self.warnOfRemoved(from: exchange(&known, with: read), in: read)
                    return (read, nil)
                }, items: Self.wanted, adopt: self.adopt, attempt: self.attempt)
        }
    }

    private static func wanted(in catalog: ConnectCatalog) -> [StoredConnector] {
        catalog.connectors.filter { $0.target == .running }
    }

    private func adopt(_ catalog: ConnectCatalog) {
        upkeep.catalogIs(at: catalog.revisions.current)
        runs.update { runs in
            let wanted = Self.wanted(in: catalog)
            runs.keep(only: wanted)
            runs.current = wanted.map { connector in
                runs.current.first { $0.connector == connector } ?? (
                    connector,
                    ConnectorRun(
                        connector.name, generation: connector.generation, on: cluster.log,
                        host: cluster.host,
                        report: report)
                )
            }
        }
    }

    @Sendable private func attempt(_ connector: StoredConnector) async -> Bool {
        guard let run = runs.value.current.first(where: { $0.connector == connector })?.run else {
            return false
        }
        return await run.attempt(until: .cancelled) {
            try await cluster.secrets.settings(of: connector).get()
        }
    }

    private func warnOfRemoved(from former: ConnectCatalog, in catalog: ConnectCatalog) {
        let isLoss = !catalog.revisions.continues(former.revisions)
        if isLoss || catalog.revisions.current != former.revisions.current {
            let isAnyGone = former.connectors.contains { catalog[$0.name] == nil }
            hasLost.update { $0 = isLoss && isAnyGone }
        }
        for connector in former.connectors where catalog[connector.name] == nil {
            let leftover = cluster.leftover(of: connector)
            let cause =
                isLoss
                ? "is gone, because the catalog's topic has lost entries; create it again"
                : "is deleted"
            report(
                isLoss || leftover != nil ? .warn : .info,
                "the connector \(connector.name) \(cause)" + (leftover.map { "; " + $0 } ?? ""))
        }
    }
}
