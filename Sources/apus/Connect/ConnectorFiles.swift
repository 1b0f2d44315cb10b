internal import ApusArguments
internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// The files that `apus connect run` is given: connectors, and the worker's settings of `connect-standalone`.
struct ConnectorFiles {
    /// What a worker's file has that Apus does not need.
    private static let needless = [
        "offset.", "config.", "status.storage.", "plugin.", "rest.", "listeners", "internal.",
        "task.shutdown.",
        "exactly.once.source.support", "connector.client.config.override.policy",
        "topic.creation.enable",
        "topic.tracking.",
    ]

    private(set) var connectors: [(path: String, settings: ConnectSettings)] = []
    /// The worker's converters.
    private(set) var defaults = ConnectSettings()
    /// The worker's settings for its client. Their names are ASCII.
    private(set) var client: [String: String] = [:]
    private(set) var workerPath: String?
    private(set) var group: String?

    init(_ paths: [String], _ shell: Shell) throws(UsageError) {
        for path in paths {
            let bytes = try shell.content(ofFile: path)
            let first = bytes.withoutByteOrderMark.array.first { $0 > 0x20 }
            let isJSON = first == UInt8(ascii: "{") || path.lowercased().hasSuffix(".json")
            guard let text = (isJSON ? TypedText(bytes) : TypedText(properties: bytes))?.string
            else {
                throw UsageError(reason: "\(path) has another encoding; save it as UTF-8")
            }
            let settings: ConnectSettings
            do {
                settings =
                    isJSON
                    ? try Self.settings(inJSON: text) : try Self.settings(inProperties: text, path)
            } catch {
                throw UsageError(reason: "\(path): \(error)")
            }
            if isJSON || settings["connector.class"] != nil || settings["name"] != nil {
                add(settings, from: path)
            } else {
                try readWorker(settings, from: path)
            }
        }
        if connectors.isEmpty { throw UsageError(reason: "no file has a connector.class") }
    }

    /// The body of `POST /connectors`, or that of `PUT /connectors/NAME/config`.
    private static func settings(inJSON text: String) throws -> ConnectSettings {
        let json: JSONValue
        do { json = try JSONValue(parsing: text) } catch {
            throw ConnectError(.settings, "it is \(error)")
        }
        do { _ = try JSONValue(parsing: text, limits: JSONLimits(repeatedNames: .refused)) } catch {
            throw ConnectError(
                .settings,
                "the setting at line \(error.line), column \(error.column) is given twice; keep one"
            )
        }
        guard let inner = json["config"] else { return try ConnectSettings(json: json) }
        var settings = try ConnectSettings(json: inner)
        if let other = json.members?.names.first(where: {
            !["name", "config", "tasks", "type"].contains($0)
        }) {
            throw ConnectError(
                .settings,
                "beside \"config\" it may have only \"name\", not \"\(other.prefix(100))\"")
        }
        guard let name = json["name"]?.text else { return settings }
        guard settings["name"]?.exact ?? name.exact == name.exact else {
            throw ConnectError(.settings, "it has two different names")
        }
        settings["name"] = name
        return settings
    }

    private static func settings(inProperties text: String, _ path: String) throws
        -> ConnectSettings
    {
        let (properties, problems) = PropertiesFile.parse(text, name: path)
        if let problem = problems.first { throw ConnectError(.settings, problem) }
        var origins: [ExactString: String] = [:]
        for property in properties {
            guard let first = origins.updateValue(property.origin, forKey: property.key.exact)
            else { continue }
            throw ConnectError(
                .settings,
                "\(property.key.prefix(200)) is given twice, at \(first) and \(property.origin); keep one"
            )
        }
        return ConnectSettings(properties.map { ($0.key, $0.value) })
    }

    /// Without a name, a connector is named after its file.
    private mutating func add(_ given: ConnectSettings, from path: String) {
        var settings = given
        let file = path.split(separator: "/").last ?? ""
        settings["name"] =
            given["name"] ?? String(file[..<(file.lastIndex(of: ".") ?? file.endIndex)])
        connectors.append((path, settings))
    }

    private mutating func readWorker(_ settings: ConnectSettings, from path: String)
        throws(UsageError)
    {
        if let workerPath {
            throw UsageError(reason: "neither \(workerPath) nor \(path) has a connector.class")
        }
        workerPath = path
        for (name, text) in settings.pairs where !Self.needless.contains(where: name.hasPrefix) {
            let value = ConfigurationText.trim(text)
            if ["key", "value", "header"].contains(where: { name.hasPrefix($0 + ".converter") }) {
                defaults[name] = value
            } else if name == "group.id" {
                group = value
            } else {
                // One client does the work of the worker's three.
                let prefix =
                    ["producer.", "consumer.", "admin."].first(where: name.hasPrefix) ?? ""
                let own = String(name.dropFirst(prefix.count))
                if let other = client.updateValue(value, forKey: own), other != value {
                    throw UsageError(
                        reason:
                            "\(path): \(own) has two values, and all connectors share one client")
                }
            }
        }
    }
}
