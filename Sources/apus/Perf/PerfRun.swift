internal import ApusClient
internal import ApusPrimitives

/// `apus perf`: measures a cluster.
enum PerfCommands {
    static var family: CommandFamily {
        CommandFamily(
            word: "perf", commands: [("produce", PerfProduce.self), ("consume", PerfConsume.self)])
    }
}

/// The counts and times of one measurement, which begins when this is created.
struct PerfRun {
    /// Latency is sampled in a longer run, so that measuring it costs little.
    private static let sampleLimit = 50_000

    private let session: ClusterSession
    let began: MonotonicTime
    private let processorTimeBefore = PosixProcess.processorMicroseconds
    private var nextProgress: MonotonicTime
    private var showsProgress = false

    init(_ session: ClusterSession) {
        self.session = session
        began = session.cluster.clock.monotonic()
        nextProgress = began.adding(milliseconds: 500)
    }

    /// Of so many records, one in this many has its latency measured.
    static func stride(for records: Int) -> Int { (records - 1) / sampleLimit + 1 }

    /// Rewrites one line of a terminal, at most twice a second.
    mutating func showProgress(records: Int, bytes: Int) {
        let now = session.cluster.clock.monotonic()
        guard session.output.usesEscapes, now >= nextProgress else { return }
        (nextProgress, showsProgress) = (now.adding(milliseconds: 500), true)
        let seconds = Double(now.nanoseconds - began.nanoseconds) / 1e9
        rewriteLine(
            "\(records.counted("record")), \(Int(Double(records) / seconds)) records/s, "
                + "\(Int(Double(bytes) / seconds / 1e6)) MB/s")
    }

    func clearProgress() { if showsProgress { rewriteLine("") } }

    private func rewriteLine(_ text: String) {
        session.output.write(Bytes("\r\u{1b}[K\(text)"))
        session.output.flush()
    }

    /// - Parameter latencies: in milliseconds. Without any, their columns are left out.
    func report(records: Int, bytes: Int, latencies: [Double]) {
        let elapsed = session.cluster.clock.monotonic().nanoseconds - began.nanoseconds
        let seconds = Double(max(elapsed, 1)) / 1e9
        let processorTime = Double(PosixProcess.processorMicroseconds - processorTimeBefore)
        func decimal(_ head: String, _ field: StaticString, _ value: Double) -> Listing<Void>.Column
        {
            .init(head, field) { .decimal((value * 1000).rounded() / 1000) }
        }
        var columns: [Listing<Void>.Column] = [
            .init("RECORDS", "records") { .count(Int64(records)) },
            .init(nil, "bytes") { .bytes(Int64(bytes)) },
            decimal("SECONDS", "seconds", seconds),
            decimal("RECORDS/S", "recordsPerSecond", (Double(records) / seconds).rounded()),
            decimal("MB/S", "megabytesPerSecond", Double(bytes) / seconds / 1e6),
            decimal("CPU-US", "cpuMicrosecondsPerRecord", processorTime / Double(max(records, 1))),
        ]
        let sorted = latencies.sorted()
        if !sorted.isEmpty {
            columns += [
                decimal("P50-MS", "p50Milliseconds", Self.percentile(500, of: sorted)),
                decimal("P99-MS", "p99Milliseconds", Self.percentile(990, of: sorted)),
                decimal("P99.9-MS", "p999Milliseconds", Self.percentile(999, of: sorted)),
                decimal("MAX-MS", "maxMilliseconds", Self.percentile(1000, of: sorted)),
            ]
        }
        Listing(columns).write([()], session)
    }

    /// The least value that so many thousandths of all do not exceed.
    static func percentile(_ thousandths: Int, of sorted: [Double]) -> Double {
        sorted[(sorted.count * thousandths + 999) / 1000 - 1]
    }
}
