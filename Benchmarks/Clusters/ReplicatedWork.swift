internal import ApusPrimitives

/// An operation on three nodes that is repeated, each after the last has its response.
struct ReplicatedWork {
    typealias Operation = () throws(BenchmarkFailed) -> Void

    /// What one operation takes of all processes together.
    struct Cost {
        var processorSeconds = Double.infinity
        var medianSeconds = Double.infinity
        var wakeUps = Double.infinity

        /// Runs the operation `count` times, and keeps each figure that is better than before.
        ///
        /// - Parameter gap: seconds before each operation, which do not count for its time.
        mutating func improve(
            on processes: [Served], count: Int, pausing gap: Double = 0, _ operation: Operation
        ) throws(BenchmarkFailed) {
            func sum(_ figure: (ChildProcess) -> Double) -> Double {
                processes.reduce(0) { $0 + figure($1.process) } / Double(count)
            }
            func timed() throws(BenchmarkFailed) -> Double {
                if gap > 0 { pause(seconds: gap) }
                let start = monotonicSeconds()
                try operation()
                return monotonicSeconds() - start
            }
            for _ in 0..<ReplicatedWork.warmUp { _ = try timed() }
            let (switches, seconds) = (sum(\.voluntarySwitches), sum(\.processorSeconds))
            let times = try (0..<count).map { (_) throws(BenchmarkFailed) in try timed() }
            processorSeconds = min(processorSeconds, sum(\.processorSeconds) - seconds)
            wakeUps = min(wakeUps, sum(\.voluntarySwitches) - switches)
            medianSeconds = min(medianSeconds, times.sorted()[count / 2])
        }
    }

    private static let warmUp = 20
    private static let strace = "/usr/bin/strace"

    let bench: Workbench
    /// Creates topics and connections.
    let prepare: (ThreeNodes) throws(BenchmarkFailed) -> Operation

    private static func settings(of _: Int) -> [String] {
        ["transaction.state.log.num.partitions=1"]
    }

    func measure(count: Int, into cost: inout Cost) throws(BenchmarkFailed) {
        try bench.withThreeNodes(settings: Self.settings) {
            (cluster) throws(BenchmarkFailed) in
            try cost.improve(on: cluster.nodes, count: count, try prepare(cluster))
        }
    }

    /// Requests of each API for one operation, from the metrics of nodes that are started for this.
    func requests(_ apis: [String], count: Int) throws(BenchmarkFailed) -> [Double] {
        let ports = try LimitServer.freePorts(3)
        func settings(of node: Int) -> [String] {
            Self.settings(of: node) + ["metrics.listener=127.0.0.1:\(ports[node])"]
        }
        return try bench.withThreeNodes(settings: settings) { (cluster) throws(BenchmarkFailed) in
            try growth(in: cluster, count: count) { () throws(BenchmarkFailed) in
                let lines = try ports.map { (port) throws(BenchmarkFailed) in
                    try Self.metrics(at: port)
                }.joined()
                return apis.map { api in
                    let name = "kafka_network_requestmetrics_requests_total{request=\"\(api)\""
                    return lines.filter { $0.hasPrefix(name) }
                        .compactMap { $0.split(separator: " ").last.flatMap { Double($0) } }
                        .reduce(0, +)
                }
            }
        }
    }

    /// All system calls for one operation, those that send, and those that read a file. Empty without strace.
    func systemCalls(count: Int) throws(BenchmarkFailed) -> [Double] {
        guard (try? PosixFileSystem().attributes(Self.strace)) != nil else { return [] }
        return try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let trace = directory + "/trace"
            // With -D the node is the child, and its tracer ends with it.
            let tool = [Self.strace, "-D", "-f", "-qq", "-A", "-e", "raw=all", "-o", trace]
            return try bench.withThreeNodes(settings: Self.settings, under: tool) {
                (cluster) throws(BenchmarkFailed) in
                try growth(in: cluster, count: count) { () throws(BenchmarkFailed) in
                    try Self.calls(in: trace)
                }
            }
        }
    }

    /// How much each of some totals grows with one operation.
    private func growth(
        in cluster: ThreeNodes, count: Int, of totals: () throws(BenchmarkFailed) -> [Double]
    ) throws(BenchmarkFailed) -> [Double] {
        let operation = try prepare(cluster)
        for _ in 0..<Self.warmUp { try operation() }
        let before = try totals()
        for _ in 0..<count { try operation() }
        return zip(try totals(), before).map { ($0 - $1) / Double(count) }
    }

    private static func metrics(at port: UInt16) throws(BenchmarkFailed) -> [Substring] {
        let socket = try BlockingSocket(port: port)
        try socket.send(Bytes(Array("GET /metrics HTTP/1.0\r\n\r\n".utf8)))
        let storage = ByteStorage(capacity: 64 << 10)
        var text: [UInt8] = []
        // The response ends with the connection.
        while let count = unsafe try? socket.receive(into: storage.unsafeMutable) {
            text += storage.bytes(0..<count).array
        }
        return String(decoding: text, as: UTF8.self).split(separator: "\n")
    }

    /// Each call is written as its name and an opening parenthesis; the arguments are plain numbers.
    private static func calls(in trace: String) throws(BenchmarkFailed) -> [Double] {
        do throws(FileError) {
            let file = try PosixFileSystem().open(trace, .read)
            let words = try file.read(count: try file.size(), at: 0).array.split { $0 <= 32 }
            let names = words.compactMap { word in
                word.firstIndex(of: UInt8(ascii: "(")).map { word[..<$0] }
            }.filter { !$0.isEmpty }
            return ["", "send", "pread"].map { start in
                Double(names.count { $0.starts(with: start.utf8) })
            }
        } catch { throw BenchmarkFailed("\(error)") }
    }
}
