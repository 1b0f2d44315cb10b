internal import ApusArguments
internal import ApusCoordination
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusServer
internal import ApusSettings

/// What the command line says of `--format`: the cluster's id, and who votes first in its metadata quorum,
/// where the log is to say so (`kraft.version` 1). The options have the names of Kafka's format step.
struct FormatOptions {
    private static let standalone = "--standalone"
    private static let listed = "--initial-controllers"
    private static let none = "--no-initial-controllers"
    static let names = ["--format", standalone, listed, none]

    static let help = """
          --format CLUSTER-ID    format the log directories for a multi-node cluster, and exit.
                                 Without controller.quorum.voters a controller needs one of these, too:
            --standalone         start the metadata quorum alone; others are added later
            --initial-controllers ID@HOST:PORT:DIRECTORY-ID,...
                                 start the quorum with these voters, which all get the same list
            --no-initial-controllers
                                 join an existing quorum, to be added as a voter later
        """

    private(set) var clusterID: String?
    /// Those about the first voters, with what follows them.
    private var choices: [(name: String, value: String)] = []

    /// Takes an option with what belongs to it. Returns false where it is none of these.
    mutating func take(
        _ argument: String, _ reader: inout ArgumentReader, _ problems: inout [String]
    ) -> Bool {
        switch argument {
        case "--format":
            clusterID = reader.value()
            // The next option, or the settings file, means that the id was left out.
            let id = clusterID ?? ""
            let isOther = id.hasPrefix("-") && UUID128(id) == nil || id.hasSuffix(".properties")
            if isOther || !ClusterID.isValid(id) {
                problems.append(
                    "--format needs the cluster's id after it: the same text for every node, such as"
                        + " \(UUID128.random(PosixRandom()))")
            }
        case Self.standalone, Self.none: choices.append((argument, ""))
        case Self.listed: choices.append((argument, reader.value() ?? ""))
        default: return false
        }
        return true
    }

    /// What is to be done; nil where the node is to run.
    ///
    /// - Parameter features: levels of a new cluster; nil where nothing is said of them.
    func format(
        _ configuration: BrokerConfiguration, _ features: InitialFeatures?
    ) -> Parsed<NodeFormat>? {
        guard let clusterID else {
            return choices.first.map { .problem("\($0.name) requires --format CLUSTER-ID") }
        }
        switch voters(configuration) {
        case .value(let voters):
            return .value(
                NodeFormat(
                    configuration, clusterID: clusterID, voters: voters, features: features))
        case .problem(let problem): return .problem(problem)
        }
    }

    private func voters(_ configuration: BrokerConfiguration) -> Parsed<NodeFormat.Voters> {
        if configuration.zooKeeper != nil {
            return .problem(
                "--format: with zookeeper.connect, brokers format their log directories themselves")
        }
        let isController = configuration.roles.contains(.controller)
        let hasNamed = !configuration.quorum.namedVoters.isEmpty
        guard let choice = choices.first else {
            if !isController || hasNamed || configuration.quorum.isAlone { return .value(.unnamed) }
            return .problem(
                "--format: choose the initial voters with \(Self.standalone) or "
                    + "\(Self.listed), or use \(Self.none) if the cluster already has controllers")
        }
        if choices.count > 1 {
            return .problem("\(choice.name) and \(choices[1].name) cannot be combined")
        }
        if !isController {
            return .problem("\(choice.name) is for controllers, and this node is not one")
        }
        if hasNamed {
            return .problem(
                "\(choice.name): controller.quorum.voters already names the voters. Remove "
                    + "it, and set controller.quorum.bootstrap.servers")
        }
        if configuration.controllerListeners.isEmpty {
            return .problem("\(choice.name) needs a listener for controllers")
        }
        switch choice.name {
        case Self.standalone: return .value(.standalone)
        case Self.none: return .value(.unnamed)
        default: return Self.voters(choice.value, configuration)
        }
    }

    private static func voters(
        _ list: String, _ configuration: BrokerConfiguration
    ) -> Parsed<NodeFormat.Voters> {
        var voters: [QuorumVoter] = []
        for text in ConfigurationText.list(list) {
            guard let colon = text.lastIndex(of: ":"),
                let directory = UUID128(String(text[text.index(after: colon)...])),
                directory != .zero,
                var voter = QuorumVoter(
                    setting: String(text[..<colon]), listener: configuration.quorum.listenerName)
            else {
                return .problem(
                    "\(listed): \"\(text)\" is not of the form ID@HOST:PORT:DIRECTORY-ID")
            }
            voter.directoryID = directory
            voter.kraftVersions = 0...1
            voters.append(voter)
        }
        if Set(voters.map(\.id)).count < voters.count {
            return .problem("\(listed) names a node twice")
        }
        if !voters.contains(where: { $0.id == configuration.nodeID }) {
            return .problem(
                "\(listed) does not name this node (\(configuration.nodeID)): format a "
                    + "controller that is added later with \(none)")
        }
        return .value(.listed(voters))
    }
}
