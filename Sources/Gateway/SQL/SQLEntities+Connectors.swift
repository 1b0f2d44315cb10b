internal import ApusEventsSQL
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSQL

extension SQLEntities {
    func entity(of outcome: ConnectorOutcome) async throws -> Entity {
        switch outcome {
        case .created(_, let info): return ("connector_info", ["info": info])
        case .dropped(let name): return ("drop_connector", ["connectorName": .string(name)])
        case .unchanged(let message): return ("warning_entity", ["message": .string(message)])
        case .listed(let connectors):
            return ("connector_list", ["connectors": .array(connectors.map(Self.json))])
        case .plugins(let plugins):
            let all = plugins.map { plugin -> JSONValue in
                [
                    "className": plugin["class"] ?? "", "type": plugin["type"] ?? "unknown",
                    "version": plugin["version"] ?? .null,
                ]
            }
            return ("connector_plugins_list", ["connectorsPlugins": .array(all)])
        case .described(let connector, let topics):
            let shown = topics.filter { rights.allows(.describe, $0) }
            let declared = try await catalogLog.catalog().sources.filter {
                shown.contains($0.topic)
            }
            let members: JSONMembers = [
                "connectorClass": .string(connector.className ?? ""), "status": connector.status,
                "sources": try await descriptions(of: declared, isExtended: false),
                "topics": Self.strings(shown),
            ]
            return ("connector_description", members)
        }
    }

    /// The members after `state` are not ksqlDB's, and its clients ignore them.
    private static func json(_ connector: SQLConnector) -> JSONValue {
        func number(_ value: Int64?) -> JSONValue { value.map { .integer($0) } ?? .null }
        return [
            "name": .string(connector.name), "type": .string(connector.type),
            "className": .optional(connector.className), "state": .string(connector.state),
            "workers": strings(connector.workers), "records": number(connector.records),
            "setAside": number(connector.setAside),
            "retainedBytes": number(connector.retainedBytes),
            "warnings": strings(connector.warnings), "errors": strings(connector.errors),
        ]
    }

    private static func strings(_ texts: [String]) -> JSONValue {
        .array(texts.map(JSONValue.string))
    }
}
