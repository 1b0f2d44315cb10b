internal import ApusCatalogs
internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import ApusRevisions

/// One instance: it runs each connector of a catalog that is not paused or stopped, and reports on them. Its
/// `CatalogInstance` starts and stops them.
///
/// It follows a catalog that has lost entries, and warns of the connectors that are gone. Their offsets stay, so they go
/// on once they are created again.
package final class ConnectInstance: Sendable {
    private let cluster: ConnectCluster
    private let instance: CatalogInstance<ConnectCatalog, ConnectorStatus>
    private let report: ConnectorRun.Report
    private let runs = Watched<[(connector: StoredConnector, run: ConnectorRun)]>([])

    /// - Parameter name: what statuses show as the worker's id. No other instance may have it.
    package init(_ cluster: ConnectCluster, name: String, report: @escaping ConnectorRun.Report)
        throws
    {
        self.cluster = cluster
        self.report = report
        instance = try CatalogInstance(cluster.topics, name: name) {
            report(.warn, "connectors: \($0)")
        }
    }

    package var statuses: [ConnectorStatus] { runs.value.map(\.run.status) }

    /// Why the catalog cannot be read at present.
    package var problem: String? { instance.problem }

    /// Throws if it cannot start, and `CancellationError`.
    ///
    /// - Parameter started: is called once it has reported and read the catalog.
    package func run(started: () -> Void = {}) async throws {
        defer { runs.update { $0 = [] } }
        try await instance.run(statuses: { _ in self.statuses }, started: started) { first in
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
        runs.update { runs in
            runs = Self.wanted(in: catalog).map { connector in
                runs.first { $0.connector == connector } ?? (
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
        guard let run = runs.value.first(where: { $0.connector == connector })?.run else {
            return false
        }
        return await run.attempt(until: .cancelled) {
            if let settings = try await cluster.secrets.settings(of: connector) { return settings }
            throw ConnectError(
                .outage,
                "its secrets are not in \(cluster.host.catalog)-secrets; send its configuration again"
            )
        }
    }

    private func warnOfRemoved(from former: ConnectCatalog, in catalog: ConnectCatalog) {
        let isLoss = !catalog.revisions.continues(former.revisions)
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
