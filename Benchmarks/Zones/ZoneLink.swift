internal import ApusPrimitives

/// The link between brokers in different zones, and how they use it.
struct ZoneLink: Hashable, CustomStringConvertible {
    /// What the relay adds to a round trip.
    var milliseconds: Int
    /// 0 is no limit.
    var megabits = 0
    var streams = true
    var usesTLS = false
    /// The folder of the Apache Kafka whose brokers use the link; nil for Apus.
    var kafka: String?

    /// Empty unless there is a Kafka to compare with.
    static func ofKafka(_ bench: Workbench, milliseconds: [Int]) -> [ZoneLink] {
        guard let kafka = bench.kafka else { return [] }
        return milliseconds.map { ZoneLink(milliseconds: $0, streams: false, kafka: kafka) }
    }

    var bytesPerSecond: Int { megabits * 125_000 }

    var description: String {
        let brokers = kafka != nil ? ", Kafka" : streams ? "" : ", streaming off"
        return "\(milliseconds) ms" + (megabits > 0 ? ", \(megabits) Mbit/s" : "")
            + (usesTLS ? ", TLS" : "") + brokers
    }

    /// Lends three nodes that each advertise a relay to the other brokers. Clients and the quorum connect directly.
    func withNodes<Result>(
        _ bench: Workbench, _ body: (ThreeNodes) throws(BenchmarkFailed) -> Result
    ) throws(BenchmarkFailed) -> Result {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let ports = try LimitServer.freePorts(6)
            let relays = try ports[..<3].map { (port) throws(BenchmarkFailed) in
                try startRelay(to: port, bench, in: directory)
            }
            defer { withExtendedLifetime(relays) {} }
            func listeners(of node: Int, peer: UInt16) -> String {
                "PEER://127.0.0.1:\(peer),PLAINTEXT://127.0.0.1:\(ports[3 + node])"
            }
            let common = try settings(in: directory)
            func bound(by node: Int) -> String { listeners(of: node, peer: ports[node]) }
            func lines(of node: Int) -> [String] {
                common + ["advertised.listeners=" + listeners(of: node, peer: relays[node].port)]
            }
            guard let kafka else {
                return try bench.withThreeNodes(settings: lines, listeners: bound, body)
            }
            return try bench.withKafka(
                installedIn: kafka, settings: lines, clientPorts: Array(ports[3...]),
                listeners: bound
            ) { (cluster) throws(BenchmarkFailed) in
                try cluster.waitForBrokers()
                return try body(cluster)
            }
        }
    }

    /// The median seconds of a small request to a bare loop through the relay.
    func measureRoundTrip(_ bench: Workbench) throws(BenchmarkFailed) -> Double {
        try withBareLoop(["requests", "/dev/null", "8", "4"], bench) {
            (socket) throws(BenchmarkFailed) in
            try (0..<51).map { (_) throws(BenchmarkFailed) in
                let start = monotonicSeconds()
                try socket.send(Bytes([UInt8](repeating: 0, count: 8)))
                try socket.discard(4)
                return monotonicSeconds() - start
            }.sorted()[25]
        }
    }

    /// MB/s of one connection to a bare loop through the relay.
    func measureRate(_ bench: Workbench) throws(BenchmarkFailed) -> Double {
        let (message, count) = (Bytes([UInt8](repeating: 0, count: 1_000_000)), bench.scaled(1000))
        return try withBareLoop(["receive", "/dev/null", "\(message.count - 4)"], bench) {
            (socket) throws(BenchmarkFailed) in
            let start = monotonicSeconds()
            for _ in 0..<count { try socket.send(message) }
            socket.endSending()
            try socket.discard(1)
            return Double(count) / (monotonicSeconds() - start)
        }
    }

    private func withBareLoop(
        _ arguments: [String], _ bench: Workbench,
        _ measure: (BlockingSocket) throws(BenchmarkFailed) -> Double
    ) throws(BenchmarkFailed) -> Double {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let loop = try bench.startLimit(arguments, in: directory)
            let relay = try startRelay(to: loop.port, bench, in: directory)
            defer { withExtendedLifetime((loop, relay)) {} }
            return try measure(try relay.connect())
        }
    }

    private func startRelay(to port: UInt16, _ bench: Workbench, in directory: String)
        throws(BenchmarkFailed) -> Served
    {
        try bench.startLimit(
            ["relay", "-", "\(port)", "\(milliseconds * 500)", "\(bytesPerSecond)"], in: directory)
    }

    private func settings(in directory: String) throws(BenchmarkFailed) -> [String] {
        var settings = [
            "inter.broker.listener.name=PEER",
            "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,PEER:"
                + (usesTLS ? "SSL" : "PLAINTEXT"),
        ]
        if !streams { settings.append("replica.stream.window.bytes=0") }
        if usesTLS {
            try createCertificate(in: directory)
            settings += [
                "ssl.keystore.location=\(directory)/store.pem",
                "ssl.truststore.location=\(directory)/certificate.pem",
            ]
        }
        return settings
    }
}
