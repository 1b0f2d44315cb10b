internal import ApusConnectData
internal import ApusConnectors
package import ApusEventsSQL
internal import ApusHTTP
package import ApusJSONText
internal import ApusPrimitives
package import ApusSQL
internal import ApusSecurity

/// The connectors of an endpoint, as one caller may use them.
package struct RemoteConnectors: SQLConnectors {
    let endpoint: ConnectEndpoint
    let authorization: Secret?

    package func names() async throws -> [String] {
        try await list("/connectors").compactMap(\.text)
    }

    package func create(_ name: String, _ settings: ConnectorCommand.Settings) async throws
        -> JSONValue
    {
        try await create(
            name, config: .object(JSONMembers(settings.pairs.map { ($0, .string($1)) })))
    }

    package func create(_ name: String, config: JSONValue) async throws -> JSONValue {
        let body: JSONValue = ["name": .string(name), "config": config]
        let created: JSONValue
        do {
            created = try await endpoint.call(
                "POST", "/connectors", body: body, authorization: authorization
            ).json
        } catch let problem as SQLConnectorProblem {
            throw SQLConnectorProblem(
                Self.masking(config)(problem.description), status: problem.status)
        }
        guard var info = created.members, let stored = info["config"]?.members else {
            throw endpoint.unexpectedResponse
        }
        info["config"] = Self.maskingAll(stored)
        return .object(info)
    }

    /// Leaves only the name and the class, because a plug-in's secret can have any name.
    static func maskingAll(_ stored: JSONMembers) -> JSONValue {
        let shown = stored.map { member in
            let isPublic = ["name", "connector.class"].contains(exactly: member.name)
            return (member.name, isPublic ? member.value : .string(ConnectSecrets.mask))
        }
        return .object(JSONMembers(shown))
    }

    package func delete(_ name: String) async throws -> [String] {
        try await endpoint.call("DELETE", Self.path(name), body: nil, authorization: authorization)
            .warning.map(Self.sentences) ?? []
    }

    package func connectors() async throws -> [SQLConnector] {
        guard let all = try await get("/connectors?expand=info&expand=status").members else {
            throw endpoint.unexpectedResponse
        }
        return all.map { Self.connector($0.name, $0.value["info"], $0.value["status"]) }
    }

    package func connector(_ name: String) async throws -> SQLConnector {
        let path = Self.path(name)
        return Self.connector(name, try await get(path), try await get(path + "/status"))
    }

    package func topics(of name: String) async throws -> [String] {
        try await get(Self.path(name) + "/topics")[name]?["topics"]?.elements?.compactMap(\.text)
            ?? []
    }

    package func plugins() async throws -> [JSONValue] { try await list("/connector-plugins") }

    func get(_ target: String) async throws -> JSONValue {
        try await endpoint.call("GET", target, body: nil, authorization: authorization).json
    }

    private func list(_ target: String) async throws -> [JSONValue] {
        guard let elements = try await get(target).elements else {
            throw endpoint.unexpectedResponse
        }
        return elements
    }

    static func path(_ name: String) -> String {
        "/connectors/" + HTTPAddress.escaped(name)
    }

    private static func connector(_ name: String, _ info: JSONValue?, _ status: JSONValue?)
        -> SQLConnector
    {
        let mask = masking(info?["config"])
        func masked(_ part: JSONValue) -> JSONValue {
            guard var members = part.members, let trace = part["trace"]?.text else { return part }
            members["trace"] = .string(mask(trace))
            return .object(members)
        }
        var members = status?.members ?? [:]
        members["connector"] = members["connector"].map(masked)
        members["tasks"] = .array((members["tasks"]?.elements ?? []).map(masked))
        members["type"] = members["type"] ?? info?["type"]
        return SQLConnector(
            name: name, className: info?["config"]?["connector.class"]?.text,
            status: .object(members))
    }

    /// Returns a function that takes the secrets of a configuration out of a text, in which Kafka Connect may repeat them.
    static func masking(_ config: JSONValue?) -> (String) -> String {
        let pairs = (config?.members ?? [:]).map { ($0.name, $0.value.text ?? "") }
        let redaction = Redaction(ConnectSettings(pairs), resolved: [])
        return { redaction($0) }
    }

    /// The quoted texts of a Warning field, or the whole field if it has none.
    private static func sentences(in field: String) -> [String] {
        var (texts, rest) = ([String](), field.unicodeScalars[...])
        while let start = rest.firstIndex(of: "\"") {
            rest = rest[start...].dropFirst()
            var text = ""
            while let scalar = rest.popFirst(), scalar != "\"" {
                text.unicodeScalars.append(scalar == "\\" ? rest.popFirst() ?? scalar : scalar)
            }
            texts.append(text)
        }
        return texts.isEmpty ? [field] : texts
    }
}
