internal import ApusPrimitives
internal import ApusWireProtocol

extension Workbench {
    /// As `withThreeNodes`, with nodes of Apache Kafka that may not serve yet. Its scripts choose the JVM's options as they usually do,
    /// so `KAFKA_HEAP_OPTS` and the like apply. Nothing is written into the installation.
    ///
    /// - Parameters:
    ///   - clientPorts: of the listeners that are named PLAINTEXT; nil for any.
    ///   - listeners: the broker's listeners, by node id; nil for that one alone.
    func withKafka<Result>(
        installedIn folder: String, settings: (Int) -> [String], clientPorts: [UInt16]? = nil,
        listeners: (Int) -> String? = { _ in nil },
        _ body: (ThreeNodes) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        try withDirectory { (directory) throws(BenchmarkFailed) in
            let free = try LimitServer.freePorts(6)
            let ports = clientPorts.map { $0 + free[3...] } ?? free
            let voters = (0..<3).map { "\($0)@127.0.0.1:\(ports[3 + $0])" }.joined(separator: ",")
            func script(_ name: String, _ arguments: [String], for id: Int) throws(BenchmarkFailed)
                -> ChildProcess
            {
                // Nobody reads its standard output. The script's process becomes the JVM.
                let shell = ["sh", "-c", #"exec "$@" >&2"#, "sh", "\(folder)/bin/\(name)"]
                return try ChildProcess(
                    "env", ["LOG_DIR=\(directory)/logs-\(id)"] + shell + arguments,
                    errors: "\(directory)/\(id).log")
            }
            let files = try (0..<3).map { (id) throws(BenchmarkFailed) in
                let own = listeners(id) ?? "PLAINTEXT://127.0.0.1:\(ports[id])"
                let lines = [
                    "process.roles=broker,controller", "node.id=\(id)",
                    "controller.quorum.voters=\(voters)", "log.dirs=\(directory)/\(id)",
                    "listeners=\(own),CONTROLLER://127.0.0.1:\(ports[3 + id])",
                    "advertised.listeners=\(own)",
                ]
                let file = "\(directory)/\(id).properties"
                try writeFile(
                    file, (lines + Self.clusterSettings + settings(id)).joined(separator: "\n"))
                let format = try script(
                    "kafka-storage.sh", ["format", "-t", "QXB1c0JlbmNobWFya3MwMA", "-c", file],
                    for: id)
                guard format.wait() == 0 else { throw failure("was not formatted", format) }
                return file
            }
            let nodes = try files.enumerated().map { (id, file) throws(BenchmarkFailed) in
                Served(try script("kafka-server-start.sh", [file], for: id), port: ports[id])
            }
            return try body(ThreeNodes(nodes: nodes))
        }
    }

    private func failure(_ what: String, _ process: ChildProcess) -> BenchmarkFailed {
        BenchmarkFailed("a Kafka node \(what): \(readStatusFile(process.errors) ?? "")")
    }
}

extension ThreeNodes {
    var residentBytes: Double { nodes.reduce(0) { $0 + $1.process.residentBytes } }

    /// Returns when every node serves, and knows all three.
    func waitForBrokers() throws(BenchmarkFailed) {
        let deadline = monotonicSeconds() + 300
        for node in nodes {
            while (try? KafkaClient(socket: node.connect()).call(MetadataRequest(), version: 9))?
                .brokers.count != nodes.count
            {
                if monotonicSeconds() > deadline || !node.process.isRunning {
                    let log = readStatusFile(node.process.errors) ?? ""
                    throw BenchmarkFailed("a node does not serve: \(log)")
                }
                pause(milliseconds: 10)
            }
        }
    }
}
