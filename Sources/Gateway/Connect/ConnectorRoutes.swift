internal import ApusCatalogs
internal import ApusConnectData
internal import ApusConnectors
internal import ApusHTTP
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusSchemas

/// One request under `/connectors`, from a caller who has the right to it.
struct ConnectorRoutes {
    private static let mostOffsets = 10_000
    /// What may follow a connector's name, with `N` for the number of a task.
    private static let paths = [
        "", "config", "status", "tasks", "tasks/N/status", "tasks/N/restart", "restart", "pause",
        "resume", "stop", "topics", "topics/reset", "offsets",
    ]

    let worker: ConnectWorker
    let request: HTTPRequest

    private var cluster: ConnectCluster { worker.cluster }

    /// - Parameter path: the segments after `connectors`.
    func respond(_ path: [String]) async throws -> HTTPResponse {
        let method = request.isReading ? "GET" : request.method
        guard let name = path.first else {
            if method == "GET" { return HTTPResponse(try await list()) }
            guard method == "POST" else { throw RegistryError.wrongMethod }
            return try await create()
        }
        var rest = Array(path.dropFirst())
        let task = rest.count == 3 ? exchange(&rest[1], with: "N") : ""
        if rest.contains(where: { $0.contains("/") }) { throw RegistryError.notFound }
        switch (method, rest.joined(separator: "/")) {
        case ("GET", ""): return HTTPResponse(try await view(name).info)
        case ("DELETE", ""): return try await delete(name)
        case ("GET", "config"): return HTTPResponse(try await cluster.connector(name).settings.json)
        case ("PUT", "config"): return try await replaceSettings(of: name)
        case ("PATCH", "config"): return try await patchSettings(of: name)
        case ("GET", "status"): return HTTPResponse(try await view(name).status)
        case ("GET", "tasks"): return HTTPResponse(try await view(name).taskSettings)
        case ("GET", "tasks/N/status"):
            let view = try await view(name)
            return HTTPResponse(view.status(ofTask: try Self.number(task, in: view)))
        case ("POST", "tasks/N/restart"):
            _ = try Self.number(task, in: try await view(name))
            return try await set(name, to: nil, .noContent)
        case ("POST", "restart"): return try await restart(name)
        case ("PUT", "pause"): return try await set(name, to: .paused, .accepted)
        case ("PUT", "resume"): return try await set(name, to: .running, .accepted)
        case ("PUT", "stop"): return try await set(name, to: .stopped, .noContent)
        case ("GET", "topics"):
            let topics = try await cluster.activeTopics(of: name).map(JSONValue.string)
            let list: JSONValue = ["topics": .array(topics)]
            return HTTPResponse(.object(JSONMembers([(name, list)])))
        case ("PUT", "topics/reset"):
            try await cluster.resetActiveTopics(of: name)
            return Self.empty(.accepted)
        case ("GET", "offsets"):
            return HTTPResponse(["offsets": try await cluster.offsets(of: name)] as JSONValue)
        case ("PATCH", "offsets"), ("DELETE", "offsets"): return try await changeOffsets(of: name)
        case (_, let other):
            throw Self.paths.contains(other) ? RegistryError.wrongMethod : .notFound
        }
    }

    // MARK: Looking

    private func list() async throws -> JSONValue {
        let connectors = try await cluster.topics.catalog().connectors
        let parts = request.query.all("expand")
        if parts.isEmpty { return .array(connectors.map { .string($0.name) }) }
        let reports = try await worker.instance.reports()
        let members = connectors.map { connector in
            let view = self.view(of: connector, reports: reports)
            var shown = JSONMembers()
            if parts.contains("status") { shown["status"] = view.status }
            if parts.contains("info") { shown["info"] = view.info }
            return (connector.name, JSONValue.object(shown))
        }
        return .object(JSONMembers(members))
    }

    private func view(_ name: String) async throws -> ConnectorView {
        view(of: try await cluster.connector(name), reports: try await worker.instance.reports())
    }

    private func view(of connector: StoredConnector, reports: [CatalogReport<ConnectorStatus>])
        -> ConnectorView
    {
        ConnectorView(
            connector, reports: reports, worker: worker.id,
            retainedBytes: worker.instance.idleRetainedBytes[connector.name.exact])
    }

    private static func number(_ text: String, in view: ConnectorView) throws -> Int {
        guard let number = Int(text), view.tasks.indices.contains(number) else {
            throw RegistryError(
                404, "Connector \(view.connector.name) has no task \(text.abridged)")
        }
        return number
    }

    // MARK: Settings

    private func create() async throws -> HTTPResponse {
        let body = try request.connectBody
        guard let config = body["config"], let stated = body["name"]?.text else {
            throw RegistryError(400, #"The body must be {"name": "NAME", "config": {…}}."#)
        }
        let name = ConfigurationText.trim(stated)
        let state = body["initial_state"].flatMap { $0.isNull ? nil : $0 } ?? "RUNNING"
        guard let target = StoredConnector.Target(rawValue: state.text?.uppercased() ?? "") else {
            throw RegistryError(400, "The initial_state must be RUNNING, PAUSED or STOPPED.")
        }
        let settings = try Self.settings(config, of: name)
        return try await put(name, target: target) { old in
            guard old == nil else { throw ConnectRefusal.taken(name: name) }
            return settings
        }
    }

    private func replaceSettings(of name: String) async throws -> HTTPResponse {
        let settings = try Self.settings(request.connectBody, of: name)
        return try await put(name) { _ in settings }
    }

    /// A value that is null removes its setting.
    private func patchSettings(of name: String) async throws -> HTTPResponse {
        let body = try request.connectBody
        let patch = try Self.settings(body, of: name)
        return try await put(name) { old in
            guard var settings = old?.settings else { throw ConnectRefusal.unknown(name: name) }
            for member in body.members ?? [:] { settings[member.name] = patch[member.name] }
            // The sum has the same bounds as any other configuration.
            return try ConnectSettings(json: settings.json)
        }
    }

    private static func settings(_ json: JSONValue, of name: String) throws -> ConnectSettings {
        let settings = try ConnectSettings(json: json)
        guard ConfigurationText.trim(settings["name"] ?? name).exact == name.exact else {
            throw RegistryError(400, "The setting name differs from the connector's name.")
        }
        return settings
    }

    private func put(
        _ name: String, target: StoredConnector.Target = .running,
        settings: (StoredConnector?) throws -> ConnectSettings
    ) async throws -> HTTPResponse {
        let (connector, isNew) = try await cluster.put(name, target: target, settings: settings)
        let info = ConnectorView(connector, worker: worker.id).info
        var response = HTTPResponse(info, status: isNew ? .created : .ok)
        if isNew { response.fields.append("Location: /connectors/\(HTTPAddress.escaped(name))") }
        return response
    }

    private func delete(_ name: String) async throws -> HTTPResponse {
        var response = Self.empty(.noContent)
        if let leftover = try await cluster.delete(name) {
            let plain = leftover.utf8.prefix(2000).map {
                (0x20..<0x7f).contains($0) ? $0 : UInt8(ascii: "?")
            }
            let text = String(decoding: plain, as: UTF8.self).replacing(#"\"#, with: #"\\"#)
            response.fields.append(#"Warning: 299 - "\#(text.replacing("\"", with: #"\""#))""#)
        }
        return response
    }

    // MARK: States and offsets

    private func set(_ name: String, to target: StoredConnector.Target?, _ status: HTTPStatus)
        async throws -> HTTPResponse
    {
        try await cluster.set(name, to: target)
        return Self.empty(status)
    }

    /// A connector and its tasks always start again together.
    private func restart(_ name: String) async throws -> HTTPResponse {
        let onlyFailed = request.query["onlyFailed"]?.lowercased() == "true"
        guard onlyFailed || request.query["includeTasks"]?.lowercased() == "true" else {
            return try await set(name, to: nil, .noContent)
        }
        let view = try await view(name)
        guard view.connector.target == .running, view.hasFailed || !onlyFailed else {
            return HTTPResponse(view.status, status: .accepted)
        }
        try await cluster.set(name, to: nil)
        return HTTPResponse(view.restarting.status, status: .accepted)
    }

    private func changeOffsets(of name: String) async throws -> HTTPResponse {
        var entries: [JSONValue]?
        if request.method == "PATCH" {
            entries = try request.connectBody["offsets"]?.elements
            guard (1...Self.mostOffsets).contains(entries?.count ?? 0) else {
                throw RegistryError(
                    400,
                    "The body needs offsets, an array of 1 to \(Self.mostOffsets) objects with partition and offset."
                )
            }
        }
        try await cluster.changeOffsets(of: name, to: entries)
        let verb = entries == nil ? "reset" : "altered"
        let message = "The offsets for this connector have been \(verb) successfully"
        return HTTPResponse(["message": .string(message)] as JSONValue)
    }

    private static func empty(_ status: HTTPStatus) -> HTTPResponse {
        HTTPResponse(status, contentType: HTTPResponse.plainJSON)
    }
}
