internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// The compacted topic with the secrets of a catalog's connectors. The catalog keeps every entry for ever, so it has only
/// the key of a record here, and that record is deleted when its entry is replaced.
///
/// It also has what `ConnectCluster.resetActiveTopics` stores, because an entry in the catalog would restart the connector.
struct SecretsTopic: Sendable {
    private let log: EventLog
    private let name: String

    init(of catalog: String, in log: EventLog) {
        self.log = log
        name = catalog + "-secrets"
    }

    /// Stores the settings that `masked` hides. Returns their key, or nil if there are none.
    func store(_ settings: ConnectSettings, masked: ConnectSettings) async throws -> String? {
        let hidden = ConnectSettings(
            settings.pairs.filter { masked[$0.name]?.exact != $0.value.exact }.map { ($0, $1) })
        if hidden.pairs.isEmpty { return nil }
        let key = "\(UUID128.random(log.backend.runtime.world.random))"
        try await store(hidden.json, as: key)
        return key
    }

    func store(_ value: JSONValue, as key: String) async throws {
        var request = TopicRequest(name, partitions: 1)
        request.isCompacted = true
        request.isSynced = true
        // Otherwise a quiet topic would never be compacted.
        request.settings = ["max.compaction.lag.ms": "3600000", "segment.ms": "3600000"]
        try await log.backend.ensure(request)
        try await write(RecordBytes(value.bytes()), key: key)
    }

    func remove(_ key: String) async throws {
        // A write would wait for a deleted topic, or have a broker create one that expires its records.
        if try await log.facts(of: name) != nil { try await write(nil, key: key) }
    }

    /// The connector's settings with their secrets; nil if those are lost.
    func settings(of connector: StoredConnector) async throws -> ConnectSettings? {
        guard let key = connector.secretsKey else { return connector.settings }
        guard let hidden = try await value(of: key)?.members else { return nil }
        var settings = connector.settings
        for member in hidden { settings[member.name] = member.value.text }
        return settings
    }

    func value(of key: String) async throws -> JSONValue? {
        guard try await log.facts(of: name) != nil else { return nil }
        var found: RecordBytes?
        try await log.readBatches(of: name, from: [], until: .end) { records in
            if let record = records.last(where: { $0.key == RecordBytes(key) }) {
                found = record.value
            }
            return true
        }
        return found.flatMap { try? JSONValue($0.bytes) }
    }

    private func write(_ value: RecordBytes?, key: String) async throws {
        try await log.append {
            $0.append(NewRecord(value, key: RecordBytes(key)), to: name, partition: 0)
        }
    }
}
