internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// What every command that speaks to a cluster knows.
enum ClusterOptions {
    static let known = [
        Option(
            "--bootstrap-server", "HOST:PORT[,HOST:PORT]...",
            or: ["-b", "--bootstrap-servers", "--broker-list"]),
        Option("--command-config", "FILE", or: ["-F", "--consumer.config", "--producer.config"]),
        Option("--timeout", "T"), Option("--wait"), Option("--json", or: ["-J"]),
        Option("--help", or: ["-h"]),
    ]

    /// The variable of the environment that says where the cluster is, as many programs have it.
    static let variable = "KAFKA_BOOTSTRAP_SERVERS"

    static let help = """
        Every command that speaks to a cluster takes

          -b, --bootstrap-server HOST:PORT[,...]
                                  where the cluster is; else as --command-config,
                                  KAFKA_BOOTSTRAP_SERVERS or the profile says, else
                                  127.0.0.1:9092
          --command-config FILE   a Kafka client properties file, for TLS and SASL;
                                  else the profile, ~/.config/apus/client.properties
          --timeout T             how long it may take: 500ms, 30s; default 1m
          --wait                  waits that long for a broker that is starting
          --json                  JSON objects, one per line, instead of a table

        Exit codes: 0 done; 1 refused, or a part failed; 2 wrong command line; 3 the
        cluster cannot be reached.

        """

    /// Where the cluster is and how to log in, from the command line, the environment and the profile.
    ///
    /// - Returns: also the path of a profile whose TLS or login was left out, because it is for other addresses.
    static func configuration(
        _ options: Options, _ shell: Shell, for command: any ClusterCommand.Type
    ) throws(UsageError) -> (
        configuration: ClusterConfiguration, settings: [String: String], unusedProfile: String?
    ) {
        // Only Kafka's console scripts have this option. Its text may hold a password.
        guard let overrides = try? options.pairs("--command-property") else {
            throw UsageError(reason: "give each of the client's properties as NAME=VALUE")
        }
        var file = try ClientFile(options.text("--command-config"), overrides: overrides, shell)
        var servers = try options.servers("--bootstrap-server") ?? file.servers
        if servers == nil, let text = shell.bootstrapServers {
            servers = try BootstrapServers(text, from: variable)
        }
        var unusedProfile: String?
        if !options.has("--command-config"), overrides.isEmpty, let path = shell.profile,
            (try? shell.files.attributes(path)) != nil
        {
            let profile = try ClientFile(path, shell)
            let own = profile.servers ?? .local
            // The profile's password is not sent to another cluster than its own.
            if own.includes(servers ?? own) {
                file = profile
            } else if profile.settings["security.protocol"] != nil {
                unusedProfile = path
            }
        }
        if !options.has("--bootstrap-server") { try file.checkAddress() }
        file.warn(of: command.ignoredSettings, unlessIn: options, shell)
        let configuration = try file.configuration(
            servers ?? file.servers ?? .local, timeout: options.timeSpan("--timeout"))
        return (configuration, file.settings, unusedProfile)
    }
}

extension Options {
    func servers(_ name: String) throws(UsageError) -> BootstrapServers? {
        guard let text = text(name) else { return nil }
        return try BootstrapServers(text, from: name)
    }

    /// Milliseconds.
    func timeSpan(_ name: String) throws(UsageError) -> Int64? {
        try value(
            name, expecting: "a length of time such as 30s, 15m, 1h or 7d", TimeSpan.milliseconds)
    }

    /// A number from `range`.
    func number<Number: FixedWidthInteger>(
        _ name: String, in range: ClosedRange<Number>
    ) throws(UsageError) -> Number? {
        let most = range.upperBound == .max ? "on" : "to \(range.upperBound)"
        return try value(name, expecting: "a number from \(range.lowerBound) \(most)") { text in
            Number(text).flatMap { range.contains($0) ? $0 : nil }
        }
    }

    /// `NAME=VALUE` pairs, in their order.
    func pairs(_ name: String) throws(UsageError) -> [(name: String, value: String)] {
        try texts(name).map { text throws(UsageError) in
            do throws(UsageError) { return try Self.pair(text) } catch {
                throw UsageError(reason: "\(name) \(error.reason)")
            }
        }
    }

    /// `NAME=VALUE` taken apart.
    static func pair(_ text: String) throws(UsageError) -> (name: String, value: String) {
        let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2, !parts[0].isEmpty else {
            throw UsageError(reason: "\(text): NAME=VALUE expected")
        }
        return (String(parts[0]), String(parts[1]))
    }

    /// A setting as the cluster takes it: `retention.ms=7d` is turned into milliseconds, and
    /// `retention.bytes=1GB` into bytes.
    static func setting(_ pair: (name: String, value: String)) -> (name: String, value: String) {
        // A plain number stays as it is: a Double could round it.
        if pair.name.hasSuffix(".bytes"), pair.value.last?.isLetter == true,
            let size = Quantity.value(pair.value), let bytes = Int64(exactly: size)
        {
            return (pair.name, "\(bytes)")
        }
        let time = pair.name.hasSuffix(".ms") ? TimeSpan.milliseconds(pair.value) : nil
        return (pair.name, time.map { "\($0)" } ?? pair.value)
    }

    /// The operands, of which one at least is needed; each once, where it stood first.
    func operands(_ what: String) throws(UsageError) -> [String] {
        if operands.isEmpty { throw UsageError(reason: "which \(what)?") }
        var seen: Set<ExactString> = []
        return operands.filter { seen.insert($0).inserted }
    }

    /// The only operand.
    func operand(_ what: String) throws(UsageError) -> String {
        guard let first = operands.first else { throw UsageError(reason: "which \(what)?") }
        if operands.count > 1 {
            throw UsageError(reason: "one \(what) at a time: \(operands.joined(separator: ", "))")
        }
        return first
    }

    /// The only operand, the id of a node.
    func node() throws(UsageError) -> BrokerID {
        let text = try operand("node")
        guard let id = Int32(text), id >= 0 else {
            throw UsageError(reason: "\(text): a node id expected")
        }
        return BrokerID(id)
    }

    /// - Parameter mayBeSecret: an operand may be part of a password, so the error leaves it out.
    func expectNoOperands(mayBeSecret: Bool = false) throws(UsageError) {
        guard let first = operands.first else { return }
        let advice = mayBeSecret ? "quote a value that has blanks" : "leave out \"\(first)\""
        throw UsageError(reason: "it takes options only; \(advice)")
    }
}
