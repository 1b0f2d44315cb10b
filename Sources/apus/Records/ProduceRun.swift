internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// Turns lines into the records of one topic.
protocol LineParser {
    var topic: String { get }
    /// Whether lines are taken byte for byte.
    var isRaw: Bool { get }
    /// Returns nil for a line that is skipped.
    func record(_ line: Bytes) throws(LineForm.Malformed) -> ProducerRecord?
}

/// One run of `apus produce`: takes the input line by line, and says what fails when it is known, not
/// only at the end, which may never come (`tail -f`).
struct ProduceRun<Form: LineParser> {
    /// Whether a record waits for the one before it, and the first failure ends the run.
    var sendsOneByOne = false
    /// The first record that takes more bytes in a batch of its own gets a warning.
    var sizeLimit: (setting: String, bytes: Int)?
    /// Written to standard output before each wait for input.
    var prompt: String?
    /// nil leaves each record's partition as its line and the producer choose it.
    var placer: RecordPlacer?
    private let writer: RecordWriter
    private let showsDetails: Bool
    private let form: Form
    private let session: ClusterSession
    private var lines: TypedLines
    /// Lines that were sent, or skipped because they are blank.
    private var linesDone = 0
    /// Partitions whose first failure was said. Others of theirs are counted only.
    private var said: Set<TopicPartition> = []
    /// That of what failed first: what follows is its consequence as a rule.
    private(set) var code = ExitCode.success

    init(_ writer: RecordWriter, _ form: Form, showsDetails: Bool, _ session: ClusterSession) {
        self.writer = writer
        self.showsDetails = showsDetails
        self.form = form
        self.session = session
        lines = TypedLines(isRaw: form.isRaw)
    }

    /// Sends lines until the input ends, or it makes no sense to go on.
    mutating func sendAll() async {
        do {
            try await createTopicIfMissing()
            while true {
                if let prompt {
                    session.output.write(prompt)
                    session.output.flush()
                }
                guard let piece = try await session.shell.input.read(until: session.shell.stop)
                else { throw restNotSent }
                if sayFailures().isUnreachable {
                    // Each batch would wait for its time to run out.
                    if !piece.isEmpty || (try? lines.add(piece))?.isEmpty != true {
                        say(restNotSent)
                    }
                    return
                }
                try await send(piece)
                _ = sayFailures()
                if piece.isEmpty { return }
            }
        } catch {
            say(error)
        }
    }

    /// Waits for the answers to all that was sent.
    mutating func finish() async -> RecordWriter.Report {
        let report = await writer.flush()
        say(report)
        return report
    }

    /// The lines that end with a piece; of an empty one, the end of the input, the last line.
    private mutating func send(_ piece: Bytes) async throws {
        var deliveries: [(line: Int, delivery: Delivery)] = []
        var problem: ClientError?
        for line in try ended(by: piece) {
            let record: ProducerRecord?
            do { record = try await placedRecord(line) } catch let error as LineForm.Malformed {
                problem = notSent(error.reason)
                break
            }
            linesDone += 1
            guard let record else { continue }
            warnIfLarge(record)
            let delivery = try await writer.enqueue(record)
            if showsDetails { deliveries.append((linesDone, delivery)) }
            if sendsOneByOne, await finish().failed > 0 { throw restNotSent }
        }
        if showsDetails { await writeReceipts(of: deliveries) }
        if let problem { throw problem }
    }

    private nonisolated(nonsending) mutating func placedRecord(_ line: Bytes) async throws
        -> ProducerRecord?
    {
        guard var record = try form.record(line) else { return nil }
        try await placer?.place(&record)
        return record
    }

    private mutating func warnIfLarge(_ record: ProducerRecord) {
        guard let limit = sizeLimit, case let size = record.sizeInOwnBatch, size > limit.bytes
        else { return }
        sizeLimit = nil
        session.note(
            "line \(linesDone) takes up to \(size) bytes, and is sent in spite of "
                + "\(limit.setting)=\(limit.bytes)")
    }

    /// Says so if the topic is new: its name may be misspelt.
    private func createTopicIfMissing() async throws {
        let topic = form.topic
        do {
            _ = try await session.cluster.describe(topics: [topic]).topic(topic)
        } catch ClientError.missing {
            try await writer.create(topic)
            session.note("topic \"\(topic)\" did not exist and was created")
        }
    }

    /// Waits for the lines that were just sent, and says where each went.
    private func writeReceipts(of deliveries: [(line: Int, delivery: Delivery)]) async {
        _ = await writer.flush()
        for (line, delivery) in deliveries {
            guard let receipt = try? await delivery.receipt() else { continue }
            let partition = TopicPartition(
                topic: receipt.topic, partition: PartitionIndex(receipt.partition))
            let offset = receipt.offset.map { Offset($0) }
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("line", Int64(line))
                object.add(partition)
                object.add("offset", receipt.offset)
                object.end()
            } else {
                session.output.write("line \(line): \(partition) offset \(offset.text)\n")
            }
        }
        session.output.flush()
    }

    private mutating func ended(by piece: Bytes) throws -> [Bytes] {
        do { return try lines.add(piece) } catch { throw notSent(error.reason) }
    }

    private var restNotSent: ClientError {
        .invalid("the input after line \(linesDone) was not sent")
    }

    private func notSent(_ reason: String) -> ClientError {
        .invalid(
            "line \(linesDone + 1) \(reason); correct it, then send it and those after it again")
    }

    // MARK: Complaints

    /// What failed so far, said where it is new.
    private mutating func sayFailures() -> RecordWriter.Report {
        let report = writer.progress
        say(report)
        return report
    }

    private mutating func say(_ report: RecordWriter.Report) {
        for (partition, error) in report.failures.sorted(by: { $0.key < $1.key })
        where said.insert(partition).inserted { say(error) }
    }

    private mutating func say(_ error: any Error) {
        let code = session.say(error)
        if case .success = self.code { self.code = code }
    }
}

extension ProducerRecord {
    /// The upper bound that Java's producer compares with its limits.
    fileprivate var sizeInOwnBatch: Int {
        // The record's length, attributes, timestamp and offset at their longest.
        let framing = 21
        func varint(_ count: Int) -> Int { (Int.bitWidth - count.leadingZeroBitCount) / 7 + 1 }
        let parts =
            [key?.count, value?.count] + rawHeaders.flatMap { [$0.key.count, $0.value?.count] }
        return parts.reduce(RecordBatchHeader.size + framing + varint(rawHeaders.count)) {
            $0 + varint($1 ?? 0) + ($1 ?? 0)
        }
    }
}

extension RecordWriter.Report {
    fileprivate var isUnreachable: Bool { failures.values.contains(where: \.isUnreachable) }
}
