internal import ApusJSONText
internal import ApusPrimitives
package import ApusSQL

/// The statements about connectors.
///
/// Whether a connector exists is decided by the list of names. A 404 may also come from a wrong URL, and Kafka Connect
/// also responds with 409 during a rebalance, so neither is enough for IF EXISTS or IF NOT EXISTS.
extension SQLConnection {
    func requireConnectors(for statement: SQLStatement) throws(SQLError) -> any SQLConnectors {
        guard let connectors else {
            throw statement.error(
                "connectors need Kafka Connect's routes; \(connectorsAdvice)", .unsupported)
        }
        return connectors
    }

    /// Returns nil for a statement that is not about connectors.
    package nonisolated(nonsending) func runOnConnectors(_ statement: SQLStatement) async throws
        -> (ConnectorOutcome, warnings: [String])?
    {
        guard let command = statement.connectorCommand else { return nil }
        let connect = try requireConnectors(for: statement)
        switch command {
        case .create(let name, let direction, let settings, let mayExist):
            let existing = ConnectorOutcome.unchanged(message: "Connector \(name) already exists")
            if mayExist, try await connect.has(name) { return (existing, []) }
            do {
                var (sent, warnings) = (settings.withKeyTransforms, [String]())
                // As in ksqlDB, the statement's name wins. Connect would refuse two names.
                if let other = settings["name"], other.exact != name.exact {
                    sent.pairs.removeAll { $0.name == "name" }
                    warnings.append("the setting name is ignored; the connector is called \(name)")
                }
                let info = try await connect.create(name, sent)
                if let type = info["type"]?.text, type != direction.rawValue {
                    warnings.append(
                        "\(name) is a \(type) connector, because its class decides that")
                }
                return (.created(name, info: info), warnings)
            } catch let problem as SQLConnectorProblem where mayExist && problem.status == 409 {
                guard try await connect.has(name) else { throw problem }
                return (existing, [])
            }
        case .drop(let name, let mayBeMissing):
            let missing = ConnectorOutcome.unchanged(message: "Connector '\(name)' does not exist.")
            if mayBeMissing, try await !connect.has(name) { return (missing, []) }
            if !mayBeMissing { try await connect.require(name, for: statement) }
            do {
                return (.dropped(name), try await connect.delete(name))
            } catch let problem as SQLConnectorProblem where mayBeMissing && problem.status == 404 {
                return (missing, [])
            }
        case .describe(let name):
            try await connect.require(name, for: statement)
            let connector = try await connect.connector(name)
            do {
                return (.described(connector, topics: try await connect.topics(of: name)), [])
            } catch let problem as SQLConnectorProblem {
                return (.described(connector, topics: []), ["its topics are not known: \(problem)"])
            }
        case .list(let direction):
            let all = try await connect.connectors()
            let chosen = all.filter { direction == nil || $0.type == direction?.rawValue }
            return (.listed(chosen.sorted { $0.name.exact < $1.name.exact }), [])
        case .plugins: return (.plugins(try await connect.plugins()), [])
        }
    }
}

extension SQLConnectors {
    fileprivate func has(_ name: String) async throws -> Bool {
        try await names().contains(exactly: name)
    }

    fileprivate func require(_ name: String, for statement: SQLStatement) async throws {
        let names = try await names()
        if names.contains(exactly: name) { return }
        let advice =
            names.first { $0.uppercased().exact == name.exact }
            .map { "a bare name is in upper case, so write `\($0)`" }
        throw statement.error(
            "there is no connector \(name); \(advice ?? "SHOW CONNECTORS lists them")",
            .unknownTopic)
    }
}

extension ConnectorCommand.Settings {
    fileprivate subscript(name: String) -> String? {
        pairs.first { $0.name.exact == name.exact }?.value
    }

    /// ksqlDB gives the JDBC source a setting `key`, which names the column that becomes each record's key.
    fileprivate var withKeyTransforms: Self {
        guard self["connector.class"] == "io.confluent.connect.jdbc.JdbcSourceConnector",
            let column = self["key"]
        else { return self }
        let chain = [self["transforms"] ?? "", "ksqlCreateKey", "ksqlExtractString"]
        var result = self
        result.pairs.removeAll { ["key", "transforms"].contains(exactly: $0.name) }
        result.pairs += [
            ("transforms", chain.filter { !$0.isEmpty }.joined(separator: ",")),
            ("transforms.ksqlCreateKey.type", "org.apache.kafka.connect.transforms.ValueToKey"),
            ("transforms.ksqlCreateKey.fields", column),
            (
                "transforms.ksqlExtractString.type",
                "org.apache.kafka.connect.transforms.ExtractField$Key"
            ),
            ("transforms.ksqlExtractString.field", column),
        ]
        return result
    }
}
