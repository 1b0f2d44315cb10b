/// Clients connect at the same moment, as after the restart of a fleet.
struct ConnectionBurstScenario: Scenario {
    let name = "growth-connecting"
    let summary = "1,000 clients connect at once"

    private static let clients = 1000

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        let ours = try bench.best { () throws(BenchmarkFailed) in try longestWait(bench) }
        return [
            Figure(
                what: "the longest wait of \(Self.clients) clients for their first response",
                unit: "ms", ours: ours * 1000, budget: .atMost(500))
        ]
    }

    /// A connection that the kernel drops is tried again after a second.
    private func longestWait(_ bench: Workbench) throws(BenchmarkFailed) -> Double {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let broker = try bench.startBroker(in: directory)
            // All threads exist by then.
            let (port, start) = (broker.port, monotonicSeconds() + 0.5)
            let waits = try results(ofThreads: Self.clients) { (_) throws(BenchmarkFailed) in
                pause(seconds: start - monotonicSeconds())
                let socket = try BlockingSocket(port: port)
                try socket.send(KafkaClient.apiVersionsFrame())
                _ = try socket.receiveFrame()
                return monotonicSeconds() - start
            }
            try broker.stop()
            return waits.max() ?? 0
        }
    }
}
