package import ApusJSONText
internal import ApusSQL

/// What a statement about connectors has done or found.
package enum ConnectorOutcome {
    case created(String, info: JSONValue)
    case dropped(String)
    /// IF EXISTS or IF NOT EXISTS has applied.
    case unchanged(message: String)
    case described(SQLConnector, topics: [String])
    case listed([SQLConnector])
    case plugins([JSONValue])

    var outputs: [SQLOutput] {
        let text = SQLConnection.text
        switch self {
        case .created(let name, _): return [.message("created the connector \(name)")]
        case .dropped(let name): return [.message("dropped the connector \(name)")]
        case .unchanged(let message): return [.message(message)]
        case .described(let connector, let topics):
            let facts = Self.facts(of: connector, topics: topics)
            return SQLConnection.table(["property", "value"], facts.map { [.string($0), $1] })
        case .listed(let connectors):
            let rows = connectors.map {
                // A trace of Kafka Connect goes on with the stack.
                let reason = $0.errors.first.map { String($0.prefix { !$0.isNewline }) }
                return [$0.name, $0.type, $0.className, $0.state, reason].map(text)
            }
            return SQLConnection.table(["name", "type", "class", "state", "reason"], rows)
        case .plugins(let plugins):
            let columns = ["class", "type", "version"]
            return SQLConnection.table(
                columns, plugins.map { plugin in columns.map { text(plugin[$0]?.text) } })
        }
    }

    private static func facts(of connector: SQLConnector, topics: [String])
        -> KeyValuePairs<String, SQLValue>
    {
        func list(_ texts: [String]) -> SQLValue { .array(texts.map(SQLValue.string)) }
        func number(_ value: Int64?) -> SQLValue { value.map(SQLValue.integer) ?? .null }
        return [
            "name": .string(connector.name), "type": .string(connector.type),
            "class": SQLConnection.text(connector.className), "state": .string(connector.state),
            "workers": list(connector.workers), "topics": list(topics),
            "records": number(connector.records), "set_aside": number(connector.setAside),
            "retained_bytes": number(connector.retainedBytes),
            "warnings": list(connector.warnings), "errors": list(connector.errors),
        ]
    }
}
