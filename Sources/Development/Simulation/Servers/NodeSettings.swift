internal import ApusDaemon
internal import ApusPrimitives
internal import ApusSettings

/// The command line of a simulated node.
struct NodeSettings {
    static let controllerOnly = "process.roles=controller"

    /// Whether topics without a setting of their own acknowledge only what is on disk.
    static func syncing(_ isSynced: Bool) -> String { "log.acknowledge.after.flush=\(isSynced)" }

    /// The rack of a node in a cluster where each has its own.
    static func rack(of id: Int) -> String { "rack-\(id)" }

    private let id: Int
    private let host: String
    private let words: [String]

    /// - Parameters:
    ///   - hosts: of all voters, which are numbered from 1 on.
    ///   - brokerHost: of a node that is a broker only.
    ///   - overrides: settings, `key=value`. With `controllerOnly`, a voter has no broker.
    ///   - omitted: the name of a setting that is left at its default.
    init(
        _ id: Int, hosts: [String], brokerHost: String? = nil, overrides: [String],
        omitted: String? = nil
    ) {
        let host = brokerHost ?? hosts[id - 1]
        let roles =
            if brokerHost != nil {
                ["listeners=PLAINTEXT://\(host):9092", "process.roles=broker"]
            } else if overrides.contains(Self.controllerOnly) {
                ["listeners=CONTROLLER://\(host):9093"]
            } else {
                ["listeners=PLAINTEXT://\(host):9092,CONTROLLER://\(host):9093"]
            }
        let voters = zip(1..., hosts).map { "\($0)@\($1):9093" }.joined(separator: ",")
        let settings =
            [
                "node.id=\(id)",
                "controller.listener.names=CONTROLLER", "controller.quorum.voters=\(voters)",
                "auto.create.topics.enable=false", "log.retention.ms=-1",
                // The checks know every topic that a run creates.
                "audit.topic.enable=false",
            ] + roles + overrides
        (self.id, self.host) = (id, host)
        words = settings.filter { String($0.prefix { $0 != "=" }) != omitted }.flatMap {
            ["--override", $0]
        }
    }

    private var command: DaemonCommandLine {
        DaemonCommandLine(.brokerd, files: SimulatedDisk(), hostName: host)
    }

    func configuration() throws(Violation) -> BrokerConfiguration {
        guard case .run(let configuration, _) = command.parse(words) else {
            throw Violation("the settings are refused: \(words)")
        }
        return configuration
    }

    /// Makes the world's disk one of the cluster's.
    func format(_ world: World, site: UInt64 = 0) throws(Violation) {
        let cluster = "\(UUID128(high: 1, low: 2 + site))"
        guard case .format(let format) = command.parse(words + ["--format", cluster]) else {
            throw Violation("the settings are refused: \(words)")
        }
        do {
            try format.run(world)
        } catch {
            throw Violation("node \(id) cannot be formatted: \(error)")
        }
    }
}
