package import ApusCatalogs
package import ApusConnectData
package import ApusEvents
package import ApusPrimitives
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
    /// What a request comes to.
    private enum Change {
        case nothing
        /// It starts the connector again. nil deletes it.
        case entry(StoredConnector?)
    }

    package let topics: CatalogTopics<ConnectCatalog, ConnectorStatus>
    package let log: EventLog
    package let host: ConnectHost
    let secrets: SecretsTopic
    private let limit: Int

    /// - Parameters:
    ///   - limit: how many connectors the catalog may have.
    ///   - keys: the first one encrypts secrets, and each decrypts them.
    package init(_ log: EventLog, host: ConnectHost, limit: Int, keys: [EncryptionKey] = []) throws
    {
        topics = try CatalogTopics(.log(log), name: host.catalog)
        secrets = SecretsTopic(of: host.catalog, in: log, keys: keys)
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

    /// Its settings with their secrets, or why those cannot be read. Both are nil without a connector.
    private func wholeSettings(of connector: StoredConnector?) async throws
        -> (ConnectSettings?, unreadable: ConnectError?)
    {
        guard let connector else { return (nil, nil) }
        switch try await secrets.settings(of: connector) {
        case .success(let settings): return (settings, nil)
        case .failure(let reason): return (nil, reason)
        }
    }

    /// What a configuration's settings are, and what is wrong with them. It changes nothing.
    package func validate(_ given: ConnectSettings) async throws -> (
        definitions: [SettingDeclaration], problems: [(name: String, text: String)]
    ) {
        let (former, unreadable) = try await wholeSettings(
            of: topics.catalog()[given["name"] ?? ""])
        var whole = given
        var problems: [(name: String, text: String)] = []
        do {
            whole = try ConnectSecrets.unmasked(given, from: former, unreadable: unreadable)
        } catch {
            let name =
                given.pairs.map(\.name).first { error.description.hasPrefix($0 + ": ") } ?? "name"
            problems = [(name, String(error.description.trimmingPrefix(name + ": ")))]
        }
        let plan = ConnectorPlan(whole, host: host)
        let others = plan.problems.filter { $0.name.exact != problems.first?.name.exact }
        return (plan.definitions, problems + others)
    }

    /// Creates a connector or replaces its settings, and returns it with whether it is new. The settings that it has
    /// already, in any order, add no entry to the catalog, so they restart nothing.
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
            let (former, unreadable) = try await wholeSettings(of: old)
            let whole = try ConnectSecrets.unmasked(given, from: former, unreadable: unreadable)
            let isSource = try ConnectorPlan.valid(whole, host: host).isSource
            let masked = ConnectSecrets.masked(whole)
            if former == whole, old?.settings == masked { return .nothing }
            var new = StoredConnector(
                name: name, settings: masked, isSource: isSource, target: old?.target ?? target)
            if masked != whole {
                try await requireKeyIfUsed(in: catalog)
                new.secretsKey = try await secrets.store(whole, masked: masked)
            }
            return .entry(new)
        }
        guard let new else { throw ConnectRefusal.unknown(name: name) }
        return (new, old == nil)
    }

    /// Pauses, stops or resumes a connector. nil restarts it.
    @discardableResult package func set(_ name: String, to target: StoredConnector.Target?)
        async throws -> StoredConnector
    {
        let changed = try await change(name) { catalog in
            guard var connector = catalog[name] else { throw ConnectRefusal.unknown(name: name) }
            if connector.target == target { return .nothing }
            connector.target = target ?? connector.target
            return .entry(connector)
        }
        guard let new = changed.new else { throw ConnectRefusal.unknown(name: name) }
        return new
    }

    /// As in Kafka Connect, the connector's offsets stay.
    ///
    /// - Returns: a sentence on what it leaves outside.
    package func delete(_ name: String) async throws -> String? {
        let old = try await change(name) { catalog in
            guard catalog[name] != nil else { throw ConnectRefusal.unknown(name: name) }
            return .entry(nil)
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

    private func change(_ name: String, _ decide: (ConnectCatalog) async throws -> Change)
        async throws
        -> (old: StoredConnector?, new: StoredConnector?)
    {
        while true {
            try Task.checkCancellation()
            let catalog = try await topics.catalog()
            let old = catalog[name]
            guard case .entry(var new) = try await decide(catalog) else { return (old, old) }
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
