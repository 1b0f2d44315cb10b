internal import ApusPrimitives

/// The memory that two event loops both write to while each serves its own connection and partition. Cores that take turns at a word
/// wait for each other, which two cores are too few to show.
///
/// Valgrind lists every access of the broker. A word counts if each request of both connections writes to it.
struct SharedWritesScenario: Scenario {
    let name = "sharing-costs"
    let summary =
        "writes of a small produce to memory that all event loops share, against thresholds"

    private static let requests = 10

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let trace = directory + "/trace"
            let tool = ["valgrind", "--tool=lackey", "--trace-mem=yes", "--log-file=\(trace)"]
            let broker = try Served(
                bench.spawnBroker(in: directory, ["num.network.threads=2"], under: tool))
            // Connections go to the loops in turn.
            let clients = [
                KafkaClient(socket: try broker.connect()),
                KafkaClient(socket: try broker.connect()),
            ]
            try clients[0].createTopic("t", partitions: 2)
            let batch = try KafkaClient.batch(bytes: 0, value: 100)
            let writes = try clients.enumerated().map {
                (partition, client) throws(BenchmarkFailed) in
                let frame = KafkaClient.produceFrame(topic: "t", partition: Int32(partition), batch)
                func produce() throws(BenchmarkFailed) {
                    for _ in 0..<Self.requests { _ = try client.produceFirst(frame) }
                    // The loop ends its turn after the response has left.
                    pause(milliseconds: 500)
                }
                try produce()
                let start = try size(of: trace)
                try produce()
                return try writesByAddress(in: start..<size(of: trace), of: trace)
            }
            let shared = writes[0].compactMap { address, count in
                min(count, writes[1][address] ?? 0) / Self.requests
            }.filter { $0 > 0 }
            return [
                Figure(
                    what: "a produce of 100 bytes", unit: "shared words",
                    ours: Double(shared.count), budget: .threshold(4)),
                Figure(
                    what: "a produce of 100 bytes", unit: "writes to them",
                    ours: Double(shared.reduce(0, +)), budget: .threshold(8)),
            ]
        }
    }

    private func size(of path: String) throws(BenchmarkFailed) -> Int {
        guard let size = try? PosixFileSystem().attributes(path)?.size else {
            throw BenchmarkFailed("valgrind has not written \(path)")
        }
        return size
    }

    /// A store is listed as " S address,size", and a change with an M.
    private func writesByAddress(in range: Range<Int>, of path: String) throws(BenchmarkFailed)
        -> [ArraySlice<UInt8>: Int]
    {
        do throws(FileError) {
            let text = try PosixFileSystem().open(path, .read).read(
                count: range.count, at: range.lowerBound)
            let writes = text.array.split(separator: UInt8(ascii: "\n")).filter {
                $0.starts(with: " S".utf8) || $0.starts(with: " M".utf8)
            }
            return Dictionary(
                writes.map { ($0.dropFirst(3).prefix { $0 != UInt8(ascii: ",") }, 1) },
                uniquingKeysWith: +)
        } catch { throw BenchmarkFailed("\(error)") }
    }
}
