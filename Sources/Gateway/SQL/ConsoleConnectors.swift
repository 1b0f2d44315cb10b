internal import ApusConnectData
internal import ApusConnectSQL
internal import ApusConnectors
internal import ApusJSONText
internal import ApusPrimitives

/// A request of the console to change a connector, from a caller who has the right to it. It is passed on to Kafka
/// Connect's routes, as SQL's statements about connectors are.
///
/// Configurations arrive as the text that the user has typed, because the page's own parser would round numbers, and
/// drop a name that is given twice.
struct ConsoleConnectors {
    private let connectors: RemoteConnectors
    private let request: RequestObject

    init(_ body: Bytes, on connectors: RemoteConnectors) throws {
        self.connectors = connectors
        request = try RequestObject(
            JSONValue(body, limits: .request), at: "", names: ["action", "name", "config", "shown"])
    }

    /// The action `show` returns the connector's settings, and each other an empty object.
    func perform() async throws -> JSONValue {
        do { return try await route() } catch let error as ConnectError {
            throw RegistryError(400, error.description)
        }
    }

    private func route() async throws -> JSONValue {
        let name = try ConnectorName(request.text("name") ?? "")
        switch try request.text("action") ?? "" {
        case "show": return try await connectors.settings(of: name).json
        case "create": _ = try await connectors.create(name.text, config: settings("config").json)
        case "edit":
            try await connectors.change(name, from: settings("shown"), to: settings("config"))
        case let action:
            guard let command = RemoteConnectors.Command(rawValue: action) else {
                throw request.invalid(
                    "action", expected: "show, create, edit, pause, resume or restart")
            }
            try await connectors.send(command, to: name)
        }
        return [:]
    }

    /// It also takes the body of `POST /connectors`, since that is what people keep in files.
    private func settings(_ member: String) throws -> ConnectSettings {
        let text = try request.text(member) ?? ""
        let json: JSONValue
        do { json = try JSONValue(parsing: text, limits: .guarded.withUniqueNames) } catch {
            throw RegistryError(400, "The configuration is \(error).")
        }
        return try ConnectSettings(json: json["config"] ?? json)
    }
}
