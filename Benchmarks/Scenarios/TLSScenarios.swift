internal import ApusPrimitives

/// The `fetch` scenario over TLS. Its limit is the same broker's plain fetch plus the cipher alone.
struct TLSFetchScenario: Scenario {
    let name = "tls-fetch"
    let summary = "broker CPU a GB fetched over TLS, beside plain fetch plus the cipher"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let secure = try SecureBroker(bench, in: directory)
            let topic = try FetchedTopic(on: secure.broker, bytes: bench.scaled(1 << 30))
            var cipher = Double.infinity
            let (ours, plain) = try bench.compare { () throws(BenchmarkFailed) in
                cipher = min(cipher, try cipherAlone(in: directory))
                return try topic.secondsPerGB(over: try secure.connect())
            } limit: { () throws(BenchmarkFailed) in
                try topic.secondsPerGB(over: try secure.broker.connect())
            }
            try secure.broker.stop()
            return [
                Figure(
                    what: "1 MiB a request", unit: "CPU s/GB", ours: ours, limit: plain + cipher,
                    budget: .ratioAtMost(1.3)),
                Figure(what: "the cipher alone", unit: "CPU s/GB", ours: cipher),
            ]
        }
    }

    /// Processor seconds for a GB, in blocks as long as TLS's records.
    private func cipherAlone(in directory: String) throws(BenchmarkFailed) -> Double {
        let speed = try ChildProcess(
            "openssl",
            ["speed", "-mr", "-seconds", "1", "-bytes", "16384", "-evp", TLSClient.cipher],
            errors: directory + "/speed.log")
        while let line = speed.readLine() {
            // The result is "+F:number:name:bytes a second".
            if line.hasPrefix("+F:"),
                let rate = line.split(separator: ":").last.flatMap({ Double($0) })
            {
                return 1e9 / rate
            }
        }
        throw BenchmarkFailed("openssl speed failed: \(readStatusFile(speed.errors) ?? "")")
    }
}

/// Full handshakes with one request each, one after the other. The limit is `openssl s_server`, with the same key,
/// client and OpenSSL configuration.
struct TLSHandshakeScenario: Scenario {
    let name = "tls-handshake"
    let summary = "broker CPU a full TLS handshake, beside OpenSSL's own server"

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let count = bench.scaled(500)
        func milliseconds(
            of server: ChildProcess, _ exchange: () throws(BenchmarkFailed) -> Void
        ) throws(BenchmarkFailed) -> Double {
            let before = server.processorSeconds
            for _ in 0..<count { try exchange() }
            return (server.processorSeconds - before) * 1000 / Double(count)
        }
        return try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let secure = try SecureBroker(bench, in: directory)
            let (server, port) = try startOpenSSL(in: directory)
            let (ours, limit) = try bench.compare { () throws(BenchmarkFailed) in
                try milliseconds(of: secure.broker.process) { () throws(BenchmarkFailed) in
                    let socket = try secure.connect()
                    try socket.send(KafkaClient.apiVersionsFrame())
                    _ = try socket.receiveFrame()
                }
            } limit: { () throws(BenchmarkFailed) in
                try milliseconds(of: server) { () throws(BenchmarkFailed) in
                    let socket = try BlockingSocket(port: port, tls: secure.client)
                    try socket.send(Bytes(Array("GET /certificate.pem HTTP/1.0\r\n\r\n".utf8)))
                    try socket.discard(1)
                }
            }
            try secure.broker.stop()
            return [
                Figure(
                    what: "ECDSA P-256, with one request", unit: "CPU ms", ours: ours, limit: limit,
                    budget: .ratioAtMost(1.5))
            ]
        }
    }

    /// Serves the files of `directory`. Returns when it accepts connections.
    private func startOpenSSL(in directory: String) throws(BenchmarkFailed) -> (
        ChildProcess, UInt16
    ) {
        let port = try LimitServer.freePorts(1)[0]
        // Printing would add to its time, so it does not say when it is ready either.
        let server = try ChildProcess(
            "env",
            [
                "-C", directory, "openssl", "s_server", "-quiet", "-WWW", "-accept",
                "127.0.0.1:\(port)", "-cert", "certificate.pem", "-key", "key.pem",
            ], errors: directory + "/server.log")
        for _ in 0..<3000 {
            if (try? BlockingSocket(port: port)) != nil { return (server, port) }
            pause(milliseconds: 10)
        }
        throw BenchmarkFailed("openssl s_server failed: \(readStatusFile(server.errors) ?? "")")
    }
}

/// A broker with a second listener for TLS, and a client that trusts it. The key and the certificate are new, and
/// lie in the directory as `key.pem` and `certificate.pem`.
private struct SecureBroker {
    let broker: Served
    let client: TLSClient
    private let port: UInt16

    init(_ bench: Workbench, in directory: String) throws(BenchmarkFailed) {
        client = try TLSClient(trusting: try createCertificate(in: directory))
        let port = try LimitServer.freePorts(1)[0]
        self.port = port
        broker = try bench.startBroker(
            in: directory,
            [
                // `Served` connects to the last one.
                "listeners=SSL://127.0.0.1:\(port),PLAINTEXT://127.0.0.1:0",
                "ssl.keystore.location=\(directory)/store.pem",
            ])
    }

    func connect() throws(BenchmarkFailed) -> BlockingSocket {
        try BlockingSocket(port: port, tls: client)
    }
}
