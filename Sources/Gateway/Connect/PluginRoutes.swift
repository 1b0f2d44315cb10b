internal import ApusConnectData
internal import ApusConnectors
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// The routes under `/connector-plugins`.
struct PluginRoutes {
    private struct Entry {
        let className: String
        let type: String
        let isNamed: (String) -> Bool
        let readSettings: (SettingsReader) -> Void

        var isConnector: Bool { type == "source" || type == "sink" }
    }

    private static let group = "Common"

    let cluster: ConnectCluster

    private var entries: [Entry] {
        func list<Product>(_ plugins: [ConnectPlugin<Product>], _ type: String) -> [Entry] {
            plugins.map { plugin in
                Entry(className: plugin.classNames[0], type: type, isNamed: plugin.isNamed) {
                    _ = plugin.make($0)
                }
            }
        }
        var all = list(ConnectPlugins.sinks, "sink") + list(ConnectPlugins.sources, "source")
        all += list(ConnectPlugins.converters, "converter")
        all += list(ConnectPlugins.headerConverters, "header_converter")
        all += list(ConnectPlugins.transforms, "transformation")
        return all + list(ConnectPlugins.predicates, "predicate")
    }

    func list(connectorsOnly: Bool) -> JSONValue {
        .array(
            entries.filter { $0.isConnector || !connectorsOnly }.map {
                [
                    "class": .string($0.className), "type": .string($0.type),
                    "version": .string(Release.version),
                ]
            })
    }

    func definitions(of name: String) throws -> JSONValue {
        guard let entry = entries.first(where: { $0.isNamed(name) }) else {
            throw Self.unknown(name, status: 404)
        }
        let definitions: [SettingDeclaration]
        if entry.isConnector {
            let settings = ConnectSettings([("connector.class", name)])
            definitions = ConnectorPlan(settings, host: cluster.host).definitions
        } else {
            let reader = SettingsReader(ConnectSettings(), host: cluster.host)
            entry.readSettings(reader)
            definitions = reader.definitions
        }
        return .array(definitions.enumerated().map { Self.json(of: $1, order: $0 + 1) })
    }

    /// Wrong settings are part of the result. A mask stands for the secret of the connector that has the same name.
    func validate(_ body: ConnectSettings, as name: String) async throws -> JSONValue {
        guard let entry = entries.first(where: { $0.isConnector && $0.isNamed(name) }) else {
            throw Self.unknown(name, status: 400)
        }
        var given = body
        let stated = given["connector.class"].map(ConfigurationText.trim) ?? name
        guard entry.isNamed(stated) else {
            throw RegistryError(400, "The connector.class is not the class that the path names.")
        }
        given["connector.class"] = stated
        let (definitions, problems) = try await cluster.validate(given)
        let undeclared = problems.map(\.name).filter { name in
            !definitions.contains { $0.name.exact == name.exact }
        }
        let shown = ConnectSecrets.masked(given)
        // Clients expect a definition beside each error.
        let reader = SettingsReader(ConnectSettings(), host: cluster.host)
        for name in undeclared { _ = reader.optionalText(name, "") }
        let all = definitions + reader.definitions
        let configs = all.enumerated().map { index, definition -> JSONValue in
            let errors = problems.filter { $0.name.exact == definition.name.exact }
            let choices =
                if case .oneOfAnyCase(let names) = definition.limit { names } else { [String]() }
            let value: JSONValue = [
                "name": .string(definition.name),
                "value": .optional(shown[definition.name] ?? definition.defaultText),
                "recommended_values": .array(choices.map(JSONValue.string)),
                "errors": .array(errors.map { .string($0.text) }), "visible": true,
            ]
            return ["definition": Self.json(of: definition, order: index + 1), "value": value]
        }
        return [
            "name": .string(stated), "error_count": .integer(problems.count),
            "groups": [.string(Self.group)], "configs": .array(configs),
        ]
    }

    private static func json(of definition: SettingDeclaration, order: Int) -> JSONValue {
        [
            "name": .string(definition.name), "type": .string(definition.kind.name.uppercased()),
            "required": .bool(definition.isRequired),
            "default_value": .optional(definition.defaultText),
            "importance": definition.isRequired ? "HIGH" : "MEDIUM",
            "documentation": .string(definition.documentation), "group": .string(group),
            "order_in_group": .integer(order), "width": "NONE",
            "display_name": .string(definition.name), "dependents": [], "order": .integer(order),
        ]
    }

    private static func unknown(_ name: String, status: Int) -> RegistryError {
        RegistryError(
            status,
            "Apus has no plugin \(name.abridged). GET /connector-plugins lists its connectors.")
    }
}
