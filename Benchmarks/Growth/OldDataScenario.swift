internal import ApusPrimitives
internal import ApusWireProtocol
internal import Glibc

/// How long producers wait while a consumer reads records that are not in the page cache.
///
/// The broker is restarted after the old records are written, and their files are evicted before each reading.
struct OldDataScenario: Scenario {
    let name = "growth-old-data"
    let summary = "producers' latency beside a consumer that reads old data from the disk"

    private static let producers = 4
    private static let recordsASecond = 2000.0
    private static let widePartitions: Int32 = 1000

    private typealias Work = @Sendable () throws(BenchmarkFailed) -> Void

    func run(_ bench: Workbench) throws(BenchmarkFailed) -> [Figure] {
        try bench.withDirectory { (directory) throws(BenchmarkFailed) in
            let (end, bytes) = try load(bench, directory)
            let broker = try bench.startBroker(in: directory)
            let (port, data) = (broker.port, directory + "/data")
            let files = try Self.files(in: data, of: "old-")
            var (alone, consumed, bare) = (Double.infinity, Double.infinity, Double.infinity)
            var (longestAlone, seconds) = (Double.infinity, Double.infinity)
            var cached = Double.infinity
            let consume: Work = { () throws(BenchmarkFailed) in
                var reader = PartitionReader(
                    socket: try BlockingSocket(port: port), topic: "old", partition: 0,
                    fetchBytes: 1 << 20)
                while reader.offset < end { _ = try reader.next() }
            }
            for _ in 0..<bench.rounds {
                let idle = try waits(at: port) { pause(seconds: 1) }
                alone = min(alone, Self.percentile99(idle))
                longestAlone = min(longestAlone, idle[idle.count - 1])
                try Self.evict(files)
                let start = monotonicSeconds()
                let busy = try waits(at: port, during: consume)
                seconds = min(seconds, monotonicSeconds() - start)
                consumed = min(consumed, Self.percentile99(busy))
                cached = min(cached, Self.percentile99(try waits(at: port, during: consume)))
                try Self.evict(files)
                let beside = try waits(at: port) { () throws(BenchmarkFailed) in
                    try Self.read(files)
                }
                bare = min(bare, Self.percentile99(beside))
            }
            try Self.evict(try Self.files(in: data, of: "wide-"))
            let first = try waits(at: port) { () throws(BenchmarkFailed) in
                try Self.fetchWide(from: port)
            }
            try broker.stop()
            let what = "producers' 99th percentile beside"
            return [
                Figure(
                    what: "\(what) a consumer of old data, and alone", unit: "ms", ours: consumed,
                    limit: alone, budget: .ratioAtMost(2)),
                Figure(
                    what: "\(what) that consumer's second pass, from the cache, and alone",
                    unit: "ms", ours: cached, limit: alone),
                Figure(
                    what: "\(what) a program that only reads those files, and alone", unit: "ms",
                    ours: bare, limit: alone),
                Figure(what: "that consumer", unit: "MB/s", ours: Double(bytes) / 1e6 / seconds),
                Figure(
                    what: "producers' longest wait during the first fetch of "
                        + "\(Self.widePartitions) old partitions, and alone",
                    unit: "ms", ours: first[first.count - 1], limit: longestAlone),
            ]
        }
    }

    /// Writes the old records. Returns the end offset and the size of the large partition.
    private func load(_ bench: Workbench, _ directory: String) throws(BenchmarkFailed) -> (
        end: Int64, bytes: Int
    ) {
        let broker = try bench.startBroker(in: directory)
        let loader = try TopicLoader(broker, topic: "old", batchBytes: 64 << 10)
        let count = bench.scaled(12_000)
        try loader.load(batches: count)
        let client = KafkaClient(socket: try broker.connect())
        try client.createTopic("new", partitions: 1)
        try client.createTopic("wide", partitions: Int(Self.widePartitions))
        let batch = try KafkaClient.batch(bytes: 8 << 10)
        _ = try client.produceFirst(KafkaClient.produceFrame(topic: "wide", batch))
        let frame = KafkaClient.produceFrame(
            topic: "wide", partitions: Array(0..<Self.widePartitions), batch)
        for _ in 0..<4 {
            try client.socket.send(frame)
            try client.expectProduced()
        }
        try broker.stop()
        return (loader.endOffset, count * loader.batch.count)
    }

    private static func fetchWide(from port: UInt16) throws(BenchmarkFailed) {
        var request = FetchRequest()
        (request.maxWaitMs, request.minBytes) = (30_000, 1)
        request.topics = [FetchRequest.FetchTopic(("wide", (0..<widePartitions).map { ($0, 10) }))]
        let client = KafkaClient(socket: try BlockingSocket(port: port))
        let found = try client.call(request, version: KafkaClient.fetchVersion).responses
            .flatMap(\.partitions).count { $0.records?.count ?? 0 > 0 }
        guard found == Int(widePartitions) else {
            throw BenchmarkFailed("\(found) of the old partitions had records")
        }
    }

    // MARK: Producers

    private final class Shared: Sendable {
        let isOver = Guarded(false)
        let waits = Guarded<[Double]>([])
        let failure = Guarded<BenchmarkFailed?>(nil)
    }

    /// The milliseconds that records wait while another thread does `work`, ascending.
    private func waits(at port: UInt16, during work: @escaping Work) throws(BenchmarkFailed)
        -> [Double]
    {
        let shared = Shared()
        onThreads(2) { number in
            do throws(BenchmarkFailed) {
                if number == 0 { try Self.produce(to: port, shared) } else { try work() }
            } catch {
                shared.failure.withLock { $0 = error }
            }
            shared.isOver.withLock { $0 = true }
        }
        if let failure = shared.failure.withLock({ $0 }) { throw failure }
        return shared.waits.withLock { $0.sorted() }
    }

    /// Sends at least one record. Several connections take turns, so that every event loop has one.
    private static func produce(to port: UInt16, _ shared: Shared) throws(BenchmarkFailed) {
        let frame = KafkaClient.produceFrame(
            topic: "new", try KafkaClient.batch(bytes: 0, value: 100))
        let clients = try (0..<producers).map { (_) throws(BenchmarkFailed) in
            KafkaClient(socket: try BlockingSocket(port: port))
        }
        var waits: [Double] = []
        let start = monotonicSeconds()
        repeat {
            // A record that has to wait for the one before counts that, too.
            var due = start + Double(waits.count) / recordsASecond
            if due > monotonicSeconds() {
                pause(seconds: due - monotonicSeconds())
                due = monotonicSeconds()
            }
            _ = try clients[waits.count % producers].produceFirst(frame)
            waits.append((monotonicSeconds() - due) * 1000)
        } while !shared.isOver.withLock({ $0 })
        shared.waits.withLock { [waits] in $0 = waits }
    }

    private static func percentile99(_ waits: [Double]) -> Double { waits[waits.count * 99 / 100] }

    // MARK: Files

    /// The files of the partitions whose directories begin with `prefix`.
    private static func files(in data: String, of prefix: String) throws(BenchmarkFailed)
        -> [String]
    {
        do throws(FileError) {
            var paths: [String] = []
            for folder in try PosixFileSystem().list(data) where folder.hasPrefix(prefix) {
                paths += try PosixFileSystem().list("\(data)/\(folder)").map {
                    "\(data)/\(folder)/\($0)"
                }
            }
            return paths
        } catch { throw BenchmarkFailed("\(error)") }
    }

    /// Drops files from the page cache. The broker's clean stop has synced them.
    private static func evict(_ paths: [String]) throws(BenchmarkFailed) {
        for path in paths {
            guard let file = try? PosixFileSystem().open(path, .read).holding(),
                let descriptor = file.descriptor
            else { throw BenchmarkFailed("cannot open \(path)") }
            let code = withExtendedLifetime(file) {
                posix_fadvise(descriptor, 0, 0, POSIX_FADV_DONTNEED)
            }
            guard code == 0 else { throw BenchmarkFailed("cannot evict \(path): error \(code)") }
        }
    }

    private static func read(_ paths: [String]) throws(BenchmarkFailed) {
        let storage = ByteStorage(capacity: 1 << 20)
        do throws(FileError) {
            for path in paths {
                let file = try PosixFileSystem().open(path, .read)
                let size = try file.size()
                for position in stride(from: 0, to: size, by: storage.capacity) {
                    _ = try file.read(
                        count: min(storage.capacity, size - position), at: position, into: storage)
                }
            }
        } catch { throw BenchmarkFailed("\(error)") }
    }
}
