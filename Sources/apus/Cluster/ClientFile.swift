internal import ApusClient
internal import ApusPrimitives

/// A properties file with a client's settings: that of `--command-config`, or the profile.
struct ClientFile {
    /// Its `bootstrap.servers`.
    private(set) var servers: BootstrapServers?
    private var settings: [String: String] = [:]
    private let path: String
    private let files: any FileSystem

    /// - Parameter path: nil for no settings.
    init(_ path: String?, _ shell: Shell) throws(UsageError) {
        self.path = path ?? ""
        files = shell.files
        guard let path else { return }
        let (properties, problems) = PropertiesFile.parse(try shell.text(ofFile: path), name: path)
        if let problem = problems.first { throw UsageError(reason: problem) }
        for property in properties {
            var value = property.value
            while value.last?.isWhitespace == true { value.removeLast() }
            settings[property.key] = value
        }
        if let text = settings["bootstrap.servers"] ?? settings["metadata.broker.list"] {
            servers = try BootstrapServers(
                text.filter { $0 != " " }, from: "\(path): bootstrap.servers")
        }
    }

    func configuration(_ servers: BootstrapServers, timeout: Int64?) throws(UsageError)
        -> ClusterConfiguration
    {
        var configuration = ClusterConfiguration(servers: servers)
        do { try configuration.apply(settings, files: files) } catch {
            throw UsageError(reason: "\(path): \(error)")
        }
        if let timeout {
            configuration.timeoutMilliseconds = timeout
            configuration.connectMilliseconds = min(timeout, configuration.connectMilliseconds)
            configuration.patienceMilliseconds = min(timeout, configuration.patienceMilliseconds)
        }
        return configuration
    }
}

extension BootstrapServers {
    /// - Parameter origin: the option, variable or setting that holds `text`.
    init(_ text: String, from origin: String) throws(UsageError) {
        // The resolver would take a bare number for an IPv4 address.
        if UInt16(text) != nil {
            throw UsageError(reason: "\(origin) \(text): did you mean localhost:\(text)?")
        }
        guard let servers = BootstrapServers(text) else {
            let scheme = text.prefix { $0 != ":" } + "://"
            let advice =
                text.hasPrefix(scheme)
                ? "; leave out \(scheme)" : ", or several separated by commas"
            throw UsageError(reason: "\(origin) \(text): HOST:PORT expected\(advice)")
        }
        self = servers
    }
}
