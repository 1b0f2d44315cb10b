internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// Stand-ins for the scripts of Kafka that health checks and setup steps call: `apus kafka-topics.sh …`.
/// Confluent's images have them without `.sh`.
///
/// Like the originals they wait for a broker that is starting, print what scripts search for, and exit
/// with 1 after a failure.
enum KafkaScripts {
    /// Whether a whole command line starts a consumer, which leaves its group at a signal.
    static func joinsGroup(_ arguments: [String]) -> Bool {
        Habits.command(in: arguments[...]).word?.hasPrefix("kafka-console-consumer") == true
    }

    private static let longNames: Set<String> = {
        let options = [
            ClusterOptions.known, TopicsScript.options, ProducerScript.options,
            ConsumerScript.options, ConfigsScript.options, GroupsScript.options, ACLsScript.options,
        ]
        return Set(options.joined().flatMap { [$0.name] + $0.synonyms } + ["--zookeeper"])
    }()

    private static func withTwoDashes(_ argument: String) -> String {
        let isLong =
            argument.hasPrefix("-") && longNames.contains(Option.split("-" + argument).name)
        return isLong ? "-" + argument : argument
    }

    /// Returns nil if `word` is not one of the scripts.
    static func run(_ word: String, _ arguments: ArraySlice<String>, _ shell: Shell) async
        -> ExitCode?
    {
        let command: any ClusterCommand.Type
        // Kafka's scripts also take a long option with one dash.
        var arguments = word.hasPrefix("kafka-") ? arguments.map(withTwoDashes)[...] : arguments
        switch word {
        case "cub", "ub":
            (command, arguments) = (ReadyScript.self, ReadyScript.arguments(arguments))
        case "kafka-topics.sh", "kafka-topics": command = TopicsScript.self
        case "kafka-console-producer.sh", "kafka-console-producer":
            (command, arguments) = (ProducerScript.self, ProducerScript.arguments(arguments))
        case "kafka-console-consumer.sh", "kafka-console-consumer": command = ConsumerScript.self
        case "kafka-configs.sh", "kafka-configs":
            (command, arguments) = (ConfigsScript.self, ConfigEntity.arguments(arguments))
        case "kafka-consumer-groups.sh", "kafka-consumer-groups":
            (command, arguments) = (GroupsScript.self, GroupsScript.arguments(arguments))
        case "kafka-acls.sh", "kafka-acls":
            (command, arguments) = (ACLsScript.self, ACLsScript.arguments(arguments))
        case "kafka-broker-api-versions.sh", "kafka-broker-api-versions":
            command = APIVersionsScript.self
        case "kafka-cluster.sh", "kafka-cluster":
            command = ClusterScript.self
            // This script has other names for --command-config.
            arguments =
                arguments.flatMap { argument -> [String] in
                    let (name, value) = Option.split(argument)
                    guard name == "--config" || name == "-c" else { return [argument] }
                    return ["--command-config", value].compactMap { $0 }
                }[...]
        default: return nil
        }
        do { arguments = try await ZooKeeperOption.replaced(in: arguments) } catch {
            _ = shell.refuse("\(word): \(error.reason)", word)
            return .failed
        }
        let code = await ClusterRun(name: word, shell: shell).run(command, arguments)
        return code == .success ? .success : .failed
    }
}

/// `kafka-broker-api-versions.sh`.
struct APIVersionsScript: ClusterCommand {
    static let help = """
        usage: kafka-broker-api-versions.sh --bootstrap-server HOST:PORT

        Prints the API versions of each broker. It fails if no broker responds.

        """

    static let options: [Option] = []

    init(_ options: Options) throws(UsageError) { try options.expectNoOperands() }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.waitForCluster()
        let brokers = try await session.cluster.describe(topics: [], by: session.deadline).brokers
        let (apis, failures) = try await session.admin.supportedAPIs()
        for broker in brokers {
            let lines = apis.filter { $0.broker == broker.id }.map { api in
                let range = api.oldest == api.newest ? "" : "\(api.oldest) to "
                return "\t\(api.name)(\(api.key)): \(range)\(api.newest)"
            }
            if lines.isEmpty { continue }
            let name =
                "\(broker.address) (id: \(broker.id) rack: \(broker.rack ?? "null") isFenced: false)"
            // As bytes, which keeps the tabs.
            session.output.write(
                Bytes("\(name.printable) -> (\n\(lines.joined(separator: ",\n"))\n)\n"))
        }
        // One broker's health check must not fail because another broker is down.
        for failure in failures { _ = session.say(failure) }
        return apis.isEmpty ? .failed : .success
    }
}

/// `kafka-cluster.sh cluster-id`.
struct ClusterScript: ClusterCommand {
    static let help = """
        usage: kafka-cluster.sh cluster-id --bootstrap-server HOST:PORT

        Prints the cluster's id. For anything else, use apus broker.

        """

    static let options: [Option] = []

    init(_ options: Options) throws(UsageError) {
        guard options.operands == ["cluster-id"] else {
            throw UsageError(reason: "only cluster-id is supported; for the rest, use apus broker")
        }
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.waitForCluster()
        let id = try await session.cluster.describe(topics: [], by: session.deadline).clusterID
        session.output.write("Cluster ID: \(id.text.printable)\n")
        return .success
    }
}
