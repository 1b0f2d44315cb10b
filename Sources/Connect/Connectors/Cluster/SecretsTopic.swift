internal import ApusConnectData
internal import ApusEvents
internal import ApusJSONText
internal import ApusPrimitives
internal import LogCore

/// The compacted topic with the secrets of a catalog's connectors. The catalog keeps every entry for ever, so it has only
/// the key of a `SecretsRecord` here, and that record is deleted when its entry is replaced.
///
/// It also has what `ConnectCluster.resetActiveTopics` stores, because an entry in the catalog would restart the connector.
struct SecretsTopic: Sendable {
    /// What the keys of those other records begin with. They are not encrypted.
    static let marksPrefix = "topics:"

    /// The first one encrypts, and each decrypts. Without any, secrets are stored in the clear.
    let keys: [EncryptionKey]
    let name: String
    private let log: EventLog

    init(of catalog: String, in log: EventLog, keys: [EncryptionKey]) {
        self.log = log
        self.keys = keys
        name = catalog + "-secrets"
    }

    /// Stores the settings that `masked` hides, and returns their key.
    func store(_ settings: ConnectSettings, masked: ConnectSettings) async throws -> String {
        let hidden = ConnectSettings(
            settings.pairs.filter { masked[$0.name]?.exact != $0.value.exact }.map { ($0, $1) })
        let key = "\(UUID128.random(log.backend.runtime.world.random))"
        try await write(hidden.json, as: key, encryption: keys.first)
        return key
    }

    func write(_ value: JSONValue, as key: String, encryption: EncryptionKey?) async throws {
        let record = try SecretsRecord(value, as: key, encryption: encryption)
        var request = TopicRequest(name, partitions: 1)
        request.isCompacted = true
        request.isSynced = true
        // Otherwise a quiet topic would never be compacted.
        request.settings = ["max.compaction.lag.ms": "3600000", "segment.ms": "3600000"]
        try await log.backend.ensure(request)
        try await append(RecordBytes(record.value), key: key)
    }

    func remove(_ key: String) async throws {
        // A write would wait for a deleted topic, or have a broker create one that expires its records.
        if try await log.facts(of: name) != nil { try await append(nil, key: key) }
    }

    /// The connector's settings with their secrets, or why those cannot be read.
    func settings(of connector: StoredConnector) async throws
        -> Result<ConnectSettings, ConnectError>
    {
        guard let key = connector.secretsKey else { return .success(connector.settings) }
        guard let record = try await newest(where: { $0.exact == key.exact }).first else {
            return .failure(
                ConnectError(
                    .outage, "its secrets are not in \(name); send its configuration again"))
        }
        var settings = connector.settings
        do {
            for member in try record.secrets(with: keys) {
                settings[member.name] = member.value.text
            }
        } catch {
            return .failure(error)
        }
        return .success(settings)
    }

    /// All that have secrets, whether or not a connector names them.
    func records() async throws -> [SecretsRecord] {
        try await newest { !$0.exact.hasPrefix(Self.marksPrefix) }
    }

    /// The value of a record that is not encrypted.
    func value(of key: String) async throws -> JSONValue? {
        try await newest { $0.exact == key.exact }.first.flatMap { try? JSONValue($0.value) }
    }

    /// The newest record of each such key, unless that deletes it.
    private func newest(where isWanted: @Sendable (String) -> Bool) async throws -> [SecretsRecord]
    {
        guard try await log.facts(of: name) != nil else { return [] }
        var found: [ExactString: SecretsRecord] = [:]
        try await log.readBatches(of: name, from: [], until: .end) { records in
            for record in records {
                guard let key = record.key?.bytes.text, isWanted(key) else { continue }
                found[key.exact] = record.value.map { SecretsRecord(key: key, value: $0.bytes) }
            }
            return true
        }
        return found.values.sorted { $0.key < $1.key }
    }

    private func append(_ value: RecordBytes?, key: String) async throws {
        try await log.append {
            $0.append(NewRecord(value, key: RecordBytes(key)), to: name, partition: 0)
        }
    }
}
