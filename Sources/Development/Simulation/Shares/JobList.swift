internal import ApusPrimitives
internal import ApusRecordFormat

/// The jobs of one topic of `JobRounds`, and what the group's member has said of them.
///
/// Its audit requires that every job is done, dead-lettered, or visibly waiting. A job waits if it is not below
/// the group's start offset. A job that compaction or retention may have removed needs no outcome, unless its
/// rejection was confirmed.
struct JobList {
    enum Cleanup: CaseIterable { case none, compaction, retention }

    static let deadLetterTopic = "dlq.jobs"

    let topic: String
    let cleanup: Cleanup
    /// The jobs whose writing was acknowledged. A job's value is its number.
    private(set) var written: [(number: Int, offset: Int64)] = []
    /// By number, also of the jobs that may not have been written.
    private var keys: [Int] = []
    /// By number. An acceptance counts once it is sent, and a rejection once it is confirmed.
    var accepted: Set<Int> = []
    var rejected: Set<Int> = []
    /// The highest offset at which a replica's log was seen to begin.
    private var logStart: Int64 = 0

    init(_ topic: String, _ cleanup: Cleanup) { (self.topic, self.cleanup) = (topic, cleanup) }

    var end: Int64 { written.last.map { $0.offset + 1 } ?? 0 }

    var settings: [(String, String)] {
        switch cleanup {
        case .none: []
        case .compaction:
            [
                ("cleanup.policy", "compact"), ("segment.ms", "100"),
                ("min.cleanable.dirty.ratio", "0.01"),
            ]
        case .retention: [("retention.ms", "700"), ("segment.ms", "100")]
        }
    }

    /// Adds jobs that are about to be sent.
    mutating func batch(_ random: inout SeededRandom, at time: Timestamp) -> (Bytes, Range<Int>) {
        let numbers = keys.count..<keys.count + 1 + random.below(4)
        keys += numbers.map { _ in random.below(6) }
        let records = numbers.map { (key: Bytes?(Bytes("\(keys[$0])")), value: Bytes("\($0)")) }
        return (RecordBatchBuilder.batch(records, at: time), numbers)
    }

    mutating func confirm(_ numbers: Range<Int>, from offset: Int64) {
        written += zip(numbers, offset...).map { (number: $0, offset: $1) }
    }

    mutating func noteLogStart(on nodes: [SimulatedNode]) {
        guard cleanup == .retention else { return }
        for node in nodes {
            let bases = node.content.paths.filter { $0.hasSuffix(".log") }.compactMap {
                path -> Int64? in
                let parts = path.split(separator: "/").suffix(2)
                return parts.first == "\(topic)-0"
                    ? parts.last.flatMap { Int64($0.dropLast(4)) } : nil
            }
            logStart = max(logStart, bases.min() ?? 0)
        }
    }

    /// - Parameter passed: from where the group had to start, up to its start offset.
    func audit(passed: Range<Int64>, in scene: ClusterScene) {
        let lettered = letteredOffsets(on: scene.nodes)
        for (number, offset) in written where passed.contains(offset) && !lettered.contains(offset)
        {
            let job = "job \(number) at offset \(offset) of \(topic)"
            scene.judge.require(
                !rejected.contains(number), "\(job) was rejected, and has no dead letter")
            let isSuperseded =
                cleanup == .compaction && keys[(number + 1)...].contains(keys[number])
            scene.judge.require(
                accepted.contains(number) || isSuperseded || offset < logStart,
                "\(job) is not done, not dead-lettered and not waiting")
        }
    }

    private func letteredOffsets(on nodes: [SimulatedNode]) -> Set<Int64> {
        var offsets: Set<Int64> = []
        for node in nodes {
            var content = StoredLog(of: "\(Self.deadLetterTopic)-0", on: node.content).content
            var batches = RecordBatches(Bytes(content))
            // A node that has lost power may have a torn batch at the end.
            var length = 0
            while let batch = try? batches.next(), (try? batch.validate(from: .log)) != nil {
                length += batch.bytes.count
            }
            content.removeLast(content.count - length)
            for letter in (try? LoggedRecord.all(in: Bytes(content))) ?? []
            where letter.headers["__dlq.errors.topic"] == topic {
                offsets.insert(letter.headers["__dlq.errors.offset"].flatMap { Int64($0) } ?? -1)
            }
        }
        return offsets
    }
}
