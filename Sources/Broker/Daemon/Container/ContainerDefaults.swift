internal import ApusPrimitives
internal import ApusSettings

/// The settings that a container gets if it does not set them.
///
/// One image stands in for several, so it has the defaults of all of them wherever they do not
/// contradict each other. With `zookeeper.connect` it adds nothing about controllers.
struct ContainerDefaults {
    /// The controllers' port in the image `confluent-local`.
    private static let controllerPort = "29093"

    private var values: [(key: String, value: String)] = []
    private let given: GivenSettings

    var settings: [Property] {
        values.map { Property(key: $0.key, value: $0.value, origin: "the image's default") }
    }

    /// - Parameters:
    ///   - advertised: those of the variable. No image derives listeners from a file's.
    ///   - data: the directory for the logs.
    ///   - isBitnami: that image advertises the container's host name.
    init(
        for given: GivenSettings, advertised: [ListenerAddress], data: String, hasFile: Bool,
        isBitnami: Bool
    ) {
        self.given = given
        if given["log.dir"] == nil { add("log.dirs", data) }
        var names = given.listeners("listeners").map(\.name)
        // With ZooKeeper, these older settings say where the broker listens.
        let olderKeys = ["port", "host.name", "advertised.host.name", "advertised.port"]
        let hasOlderAddress =
            given["zookeeper.connect"] != nil && advertised.isEmpty
            && olderKeys.contains { given[$0] != nil }
        if given["listeners"] == nil, !hasOlderAddress {
            let isPlain = advertised.isEmpty
            var listeners =
                isPlain ? ["PLAINTEXT://:9092"] : advertised.map { "\($0.name)://:\($0.port)" }
            names = isPlain ? ["PLAINTEXT"] : advertised.map(\.name)
            if let (name, port) = missingControllerListener(among: names) {
                listeners.append("\(name)://:\(port)")
                names.append(name)
            }
            add("listeners", listeners.joined(separator: ","))
            // The address of a published port 9092 on the container's host.
            if !hasFile, !isBitnami { add("advertised.listeners", "PLAINTEXT://localhost:9092") }
        }
        if names.contains("CONTROLLER"), given["zookeeper.connect"] == nil,
            given["controller.quorum.voters"] != nil
                || given["listener.security.protocol.map"] == nil
        {
            add("controller.listener.names", "CONTROLLER")
        }
        if names.contains("PLAINTEXT_HOST") {
            add(
                "listener.security.protocol.map",
                "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT")
        }
    }

    /// The listener of a node that is told to be a controller, but not where to listen.
    private func missingControllerListener(among names: [String]) -> (name: String, port: String)? {
        let named = ConfigurationText.list(given["controller.listener.names"] ?? "").first
        let name = named?.uppercased() ?? "CONTROLLER"
        guard given["zookeeper.connect"] == nil, !names.contains(name),
            given["process.roles"]?.contains("controller") ?? true
        else { return nil }
        let id = given["node.id"] ?? given["broker.id"] ?? "1"
        let voters = ConfigurationText.list(given["controller.quorum.voters"] ?? "")
        let port = voters.first { $0.hasPrefix(id + "@") }?.split(separator: ":").last
        guard named != nil || port != nil && voters.count > 1 else { return nil }
        // Beside secured listeners, an open one has to be asked for.
        let isOpen = names.allSatisfy {
            given.securityProtocol(of: $0.lowercased()).hasPrefix("plaintext")
        }
        guard isOpen || given.mappedListenerNames.contains(name.lowercased()) else { return nil }
        return (name, port.map(String.init) ?? Self.controllerPort)
    }

    private mutating func add(_ key: String, _ value: String) {
        if given[key] == nil { values.append((key, value)) }
    }
}
