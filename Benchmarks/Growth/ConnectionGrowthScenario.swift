internal import ApusPrimitives
internal import ApusWireProtocol

/// Connections take turns to produce one record of 100 bytes. A hundred requests are under way at every size,
/// so only the number of connections differs.
struct ConnectionGrowthScenario: Scenario {
    let name = "growth-connections"
    let summary = "CPU a request and memory a connection, with 100 to 10,000 busy connections"

    private static let wave = 100

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory)
            let client = KafkaClient(socket: try broker.connect())
            try client.createTopic("busy", partitions: 1)
            let frame = KafkaClient.produceFrame(
                topic: "busy", try KafkaClient.batch(bytes: 0, value: 100))
            let reply = try client.produceFirst(frame).count + 4
            // One after the other: both at once would take twice as many descriptors.
            let ours = try measure(broker, frame, reply: reply, bench)
            let end = try KafkaClient.produced(client.produceFirst(frame)).baseOffset
            guard end == Int64(ours.requests + 1) else {
                throw BenchmarkFailed("\(ours.requests + 1) records were sent, \(end) stored")
            }
            try broker.stop()
            let bare = try bench.startLimit(
                ["replies", directory + "/unused", String(frame.count), String(reply)],
                in: directory)
            let limit = try measure(bare, frame, reply: reply, bench)
            return [
                Growth(what: "a produce", unit: "CPU µs", values: ours.times),
                Growth(
                    what: "a request to a bare loop", unit: "CPU µs", budget: nil,
                    values: limit.times),
                Growth(what: "memory a connection", unit: "bytes", values: ours.bytes),
            ].flatMap { $0.figures(of: "connections") }
        }
    }

    /// For each size, microseconds a request and bytes a connection; and the number of all requests.
    private func measure(_ served: Served, _ frame: Bytes, reply: Int, _ bench: Workbench)
        throws(BenchmarkFailed) -> (times: [Double], bytes: [Double], requests: Int)
    {
        var (times, bytes, requests): ([Double], [Double], Int) = ([], [], 0)
        var sockets: [BlockingSocket] = []
        func send(waves: Int) throws(BenchmarkFailed) {
            for _ in 0..<waves {
                let first = requests % sockets.count
                let wave = sockets[first..<first + Self.wave]
                for socket in wave { try socket.send(frame) }
                for socket in wave { try socket.discard(reply) }
                requests += Self.wave
            }
        }
        let (before, waves) = (served.process.residentBytes, bench.scaled(500))
        for size in Growth.sizes {
            while sockets.count < size {
                // Each is answered at once, so that the listener's queue cannot overflow.
                let socket = try served.connect()
                try socket.send(frame)
                try socket.discard(reply)
                sockets.append(socket)
                requests += 1
            }
            let seconds = try bench.best { () throws(BenchmarkFailed) in
                try served.processorSeconds { () throws(BenchmarkFailed) in try send(waves: waves) }
            }
            times.append(seconds * 1e6 / Double(waves * Self.wave))
            bytes.append(max(served.process.residentBytes - before, 1) / Double(size))
        }
        return (times, bytes, requests)
    }
}
