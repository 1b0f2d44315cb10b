internal import ApusCatalogs
package import ApusConnectData
internal import ApusJSONText
package import ApusPrimitives
package import ApusRevisions

/// A connector as the catalog has it.
package struct StoredConnector: Sendable, Equatable {
    /// What an operator wants of it. The raw values are Kafka Connect's.
    package enum Target: String, Sendable {
        case running = "RUNNING"
        case paused = "PAUSED"
        case stopped = "STOPPED"
    }

    package let name: String
    /// With its secrets masked.
    package var settings: ConnectSettings
    package var isSource: Bool
    package var target: Target
    /// The key of its secrets in their topic; nil if it has none.
    var secretsKey: String?
    /// The revision after the entry that has last changed it. Each such entry starts it again.
    package var generation = 0
}

/// The connectors, as the entries of the catalog's topic add up. Performs no I/O.
///
/// An entry is JSON. It has all that is to be known of one connector, or says that the connector is deleted.
package struct ConnectCatalog: RevisedCatalog {
    private static let version = 1

    package private(set) var revisions = CatalogRevisions()
    package private(set) var connectors: [StoredConnector] = []

    package init(named _: String) {}

    package subscript(name: String) -> StoredConnector? {
        connectors.first { $0.name.exact == name.exact }
    }

    /// - Parameter connector: nil to delete it.
    func entry(for name: String, _ connector: StoredConnector?, token: String) -> Bytes {
        let described = connector.map { connector -> JSONValue in
            [
                "config": connector.settings.json, "type": connector.isSource ? "source" : "sink",
                "target": .string(connector.target.rawValue),
                "secrets": .optional(connector.secretsKey),
            ]
        }
        let json: JSONValue = [
            "connectVersion": .integer(Self.version), "revision": .integer(revisions.current),
            "token": .string(token),
            "name": .string(name), "connector": described ?? .null,
        ]
        return json.bytes()
    }

    /// It ignores a record that somebody has sent to the wrong topic.
    package mutating func replay(_ value: Bytes?) throws {
        guard let json = try? value.map({ try JSONValue($0) }),
            let version = json["connectVersion"]?.int
        else { return }
        guard version == Self.version else { throw CatalogDamage.laterRelease }
        let unreadable = CatalogDamage("an entry cannot be read")
        guard let revision = json["revision"]?.int, let token = json["token"]?.text,
            let name = json["name"]?.text,
            let described = json["connector"]
        else { throw unreadable }
        guard try revisions.admit(revision: revision, token: token) else { return }
        let index = connectors.firstIndex { $0.name.exact == name.exact }
        if let index { connectors.remove(at: index) }
        if described.isNull { return }
        guard let members = described["config"]?.members,
            let target = described["target"]?.text.flatMap(StoredConnector.Target.init)
        else { throw unreadable }
        let connector = StoredConnector(
            name: name, settings: ConnectSettings(members.map { ($0.name, $0.value.text ?? "") }),
            isSource: described["type"] == "source", target: target,
            secretsKey: described["secrets"]?.text,
            generation: revisions.current)
        connectors.insert(connector, at: index ?? connectors.count)
    }
}
