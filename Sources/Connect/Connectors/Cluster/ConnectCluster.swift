package import ApusCatalogs
package import ApusConnectData
package import ApusEvents
internal import ApusPrimitives
internal import ApusRevisions

/// Why the connectors could not be changed as asked. Wrong settings are a `ConnectError`.
package enum ConnectRefusal: Error {
    case unknown(name: String)
    case taken(name: String)
    case full(limit: Int)
    case notStopped(name: String)
    /// These instances have not reported that they have stopped the connector.
    case stillRunning(instances: [String])
    case wrongOffsets(String)
}

/// The connectors that the instances of one catalog share. Callable from any task.
///
/// Each change is decided on the newest catalog, and decided again if another entry comes first.
///
/// A connector's old secrets are deleted only once the catalog has accepted the entry that replaces
/// or deletes them. If it does not accept that entry, the new secrets are deleted instead.
package final class ConnectCluster: Sendable {
    package let topics: CatalogTopics<ConnectCatalog, ConnectorStatus>
    package let log: EventLog
    package let host: ConnectHost
    let secrets: SecretsTopic
    private let limit: Int

    /// - Parameter limit: how many connectors the catalog may have.
    package init(_ log: EventLog, host: ConnectHost, limit: Int) throws {
        topics = try CatalogTopics(.log(log), name: host.catalog)
        secrets = SecretsTopic(of: host.catalog, in: log)
        self.log = log
        self.host = host
        self.limit = limit
    }

    package func connector(_ name: String) async throws -> StoredConnector {
        guard let found = try await topics.catalog()[name] else {
            throw ConnectRefusal.unknown(name: name)
        }
        return found
    }

    /// The settings with the secrets that their masks stand for, if a connector of that name has them.
    private func unmasked(_ settings: ConnectSettings, of former: StoredConnector?) async throws
        -> ConnectSettings
    {
        let known =
            if let former { try await secrets.settings(of: former) } else { ConnectSettings?.none }
        return try ConnectSecrets.unmasked(settings, from: known)
    }

    /// What a configuration's settings are, and what is wrong with them. It changes nothing.
    package func validate(_ given: ConnectSettings) async throws -> (
        definitions: [SettingDefinition], problems: [(name: String, text: String)]
    ) {
        let former = try await topics.catalog()[given["name"] ?? ""]
        var whole = given
        var problems: [(name: String, text: String)] = []
        do { whole = try await unmasked(given, of: former) } catch let error as ConnectError {
            let name =
                given.pairs.map(\.name).first { error.description.hasPrefix($0 + ": ") } ?? "name"
            problems = [(name, String(error.description.trimmingPrefix(name + ": ")))]
        }
        let plan = ConnectorPlan(whole, host: host)
        let others = plan.problems.filter { $0.name.exact != problems.first?.name.exact }
        return (plan.definitions, problems + others)
    }

    /// Creates a connector or replaces its settings, and returns it with whether it is new.
    ///
    /// - Parameters:
    ///   - target: that of a new one.
    ///   - settings: gets the connector that has the name now. It throws to refuse.
    package func put(
        _ name: String, target: StoredConnector.Target = .running,
        settings: (StoredConnector?) throws -> ConnectSettings
    ) async throws -> (connector: StoredConnector, isNew: Bool) {
        let (old, new) = try await change(name) { catalog in
            let old = catalog[name]
            var given = try settings(old)
            given["name"] = name
            if old == nil, catalog.connectors.count >= limit {
                throw ConnectRefusal.full(limit: limit)
            }
            let whole = try await unmasked(given, of: old)
            let isSource = try ConnectorPlan.valid(whole, host: host).isSource
            let masked = ConnectSecrets.masked(whole)
            return StoredConnector(
                name: name, settings: masked, isSource: isSource, target: old?.target ?? target,
                secretsKey: try await secrets.store(whole, masked: masked))
        }
        guard let new else { throw ConnectRefusal.unknown(name: name) }
        return (new, old == nil)
    }

    /// Pauses, stops or resumes a connector. nil restarts it.
    @discardableResult package func set(_ name: String, to target: StoredConnector.Target?)
        async throws -> StoredConnector
    {
        let known = try await connector(name)
        if known.target == target { return known }
        let changed = try await change(name) { catalog in
            guard var connector = catalog[name] else { throw ConnectRefusal.unknown(name: name) }
            connector.target = target ?? connector.target
            return connector
        }
        return changed.new ?? known
    }

    /// As in Kafka Connect, the connector's offsets stay.
    ///
    /// - Returns: a sentence on what it leaves outside.
    package func delete(_ name: String) async throws -> String? {
        let old = try await change(name) { catalog in
            guard catalog[name] != nil else { throw ConnectRefusal.unknown(name: name) }
            return nil
        }.old
        if try await secrets.value(of: Self.marksKey(name)) != nil {
            try await secrets.remove(Self.marksKey(name))
        }
        return old.flatMap(leftover)
    }

    /// What stays outside once the connector is gone.
    package func leftover(of connector: StoredConnector) -> String? {
        ConnectorPlan(connector.settings, host: host).leftover
    }

    private func change(_ name: String, _ decide: (ConnectCatalog) async throws -> StoredConnector?)
        async throws
        -> (old: StoredConnector?, new: StoredConnector?)
    {
        while true {
            try Task.checkCancellation()
            let catalog = try await topics.catalog()
            let old = catalog[name]
            var new = try await decide(catalog)
            let token = "\(UUID128.random(host.runtime.world.random))"
            let revision = catalog.revisions.current
            let counts = try await topics.append(
                catalog.entry(for: name, new, token: token), revision: revision, token: token)
            if old?.secretsKey != new?.secretsKey, let unused = (counts ? old : new)?.secretsKey {
                try await secrets.remove(unused)
            }
            new?.generation = revision + 1
            if counts { return (old, new) }
        }
    }
}

extension StoredConnector {
    /// What each running instance says about the connector as it is now, the worst first.
    ///
    /// For a paused or stopped one, these are the instances that have not stopped it yet.
    package func statuses(in reports: [CatalogReport<ConnectorStatus>])
        -> [(instance: String, status: ConnectorStatus)]
    {
        // After a takeover the newest report is the right one, because a killed instance still counts as running.
        let ordered = isSource ? reports.reversed() : reports.sorted { $0.instance < $1.instance }
        let all = ordered.filter(\.isRunning).flatMap { report in
            let isLate = target != .running && report.revision < generation
            return report.statuses.filter {
                $0.name.exact == name.exact && ($0.generation == generation || isLate)
            }
            .map { (instance: report.instance, status: $0) }
        }
        return ConnectorStatus.State.allCases.flatMap { state in
            all.filter { $0.status.state == state }
        }
    }
}
