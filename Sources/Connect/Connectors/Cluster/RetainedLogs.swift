internal import ApusCatalogs
internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// How much of their logs databases keep for the sources that are not reading. Callable from any task.
///
/// A source that reads reports that itself. One that is paused, stopped or failing cannot, and its log grows all the more.
/// Each instance asks for itself. While a database does not respond, its last figure stays.
final class RetainedLogs: Sendable {
    private static let askMilliseconds: Int64 = 15_000

    private let known = Watched<[ExactString: Int64]>([:])

    /// By the connectors' names.
    var bytes: [ExactString: Int64] { known.value }

    /// Runs until its task is cancelled.
    ///
    /// - Parameter statuses: those of this instance.
    func keepAsking(_ cluster: ConnectCluster, statuses: @Sendable () -> [ConnectorStatus])
        async throws
    {
        let runtime = cluster.host.runtime
        var asking: [(connector: StoredConnector, task: Task<Void, any Error>)] = []
        defer { for each in asking { each.task.cancel() } }
        while true {
            try await runtime.sleep(milliseconds: 1000)
            guard let catalog = try? await cluster.topics.catalog() else { continue }
            let failing = statuses().filter { [.failed, .retrying].contains($0.state) }
                .map(\.name).exactSet
            let idle = catalog.connectors.filter {
                $0.isSource && ($0.target != .running || failing.contains($0.name))
            }
            for each in asking where !idle.contains(each.connector) { each.task.cancel() }
            asking.removeAll { !idle.contains($0.connector) }
            let names = idle.map(\.name).exactSet
            known.update { known in known = known.filter { names.contains($0.key) } }
            for connector in idle where !asking.contains(where: { $0.connector == connector }) {
                let task = runtime.task { [self] () -> Void in
                    while true {
                        try? await ask(about: connector, cluster)
                        try await runtime.sleep(milliseconds: Self.askMilliseconds)
                    }
                }
                asking.append((connector, task))
            }
        }
    }

    private func ask(about connector: StoredConnector, _ cluster: ConnectCluster) async throws {
        let settings = try await cluster.secrets.settings(of: connector).get()
        guard
            case .source(let task, _)? = try ConnectorPlan.valid(settings, host: cluster.host).role
        else { return }
        let bytes = try await task.retainedBytes(cluster.host)
        known.update { $0[connector.name] = bytes }
    }
}
