internal import ApusArguments
internal import ApusPrimitives

/// What the arguments of `gatewayd`, the file that they name, and the variables come to.
enum GatewayCommandLine {
    /// Serve. The warnings are for the log.
    case run(GatewaySettings, warnings: [String])
    /// Write the text to standard output, and exit with 0.
    case print(String)
    /// Write the lines to standard error, and exit with 1.
    case fail([String])

    /// `--override` overrides a variable, and a variable overrides the file.
    ///
    /// - Parameter arguments: without the program's name.
    init(_ arguments: [String], variables: [String: String], files: any FileSystem) {
        var (paths, overrides, problems): ([String], [String], [String]) = ([], [], [])
        var isContainer = false
        var reader = ArgumentReader(arguments, syntax: .wholeWords(attaching: ["--override"]))
        while let argument = reader.next() {
            switch argument {
            case .option("--help"), .option("-h"):
                self = .print(Self.help)
                return
            case .option("--version"):
                self = .print("gatewayd \(Release.version)")
                return
            case .option("--container"): isContainer = true
            case .option("--override"): overrides.append(reader.value() ?? "")
            case .option, .operand("-"):
                let name = String(reader.word.prefix { $0 != "=" })
                let names = ["--override", "--container", "--help", "--version"]
                problems.append("no option is called \(name)" + name.suggestion(among: names))
            case .operand(let word) where word.first(where: { $0 == "=" || $0 == "/" }) == "=":
                problems.append("\(word.prefix { $0 != "=" }): write --override before a setting")
            case .operand(let path): paths.append(path)
            }
        }
        if paths.count > 1 { problems.append("one properties file is enough") }
        var properties: [Property] = []
        if let path = paths.first {
            do {
                let parsed = PropertiesFile.parse(
                    try files.readProperties(path, limit: 1 << 20), name: path)
                properties = parsed.properties
                problems += parsed.problems
            } catch {
                problems.append("\(path) cannot be read: \(error)")
            }
        }
        var overriding: [Property] = []
        for text in overrides {
            let key = text.prefix { $0 != "=" }
            guard !key.isEmpty, key.endIndex < text.endIndex else {
                problems.append("--override needs key=value after it")
                continue
            }
            let value = String(text[key.endIndex...].dropFirst())
            overriding.append(
                Property(
                    key: ConfigurationText.trim(String(key)), value: value, origin: "--override"))
        }
        var loaded = SettingSources(
            path: paths.first, file: properties, overrides: overriding, isContainer: isContainer,
            sources: LoginSources(variables: variables, files: files)
        ).load()
        loaded.settings.connect.environment = variables
        problems += loaded.problems
        self = problems.isEmpty ? .run(loaded.settings, warnings: loaded.warnings) : .fail(problems)
    }

    private static var help: String {
        let rows = (GatewayKey.others + GatewayKey.all.map(\.declaration)).map {
            ($0.name, $0.documentation + ($0.defaultText.map { " (\($0))" } ?? ""))
        }
        let table = rows.map {
            "  \($0)\(String(repeating: " ", count: max(37 - $0.count, 1)))\($1)"
        }
        return """
            usage: gatewayd [gateway.properties] [--override key=value]... [--container] [--help] [--version]

            Serves a schema registry and records over HTTP, for any Kafka cluster. Once it serves, a line
            that starts with "ready" goes to standard output; the log goes to standard error. SIGTERM
            stops it. The variables APUS_GATEWAY_*, SCHEMA_REGISTRY_* and KAFKA_REST_* are settings too.
            With sql.listeners, or in a container with ksqlDB's file or KSQL_* variables, it serves SQL.
            With connect.listeners, a Kafka Connect worker's file, or in a container with a worker's
            CONNECT_* variables, it runs connectors.

              gateway.properties     settings in Kafka's file syntax
              --override key=value   a setting that overrides the file and the variables
              --container            listen on all addresses, as Confluent's images do

            Settings, with their defaults:
            \(table.joined(separator: "\n"))
            """
    }
}
