internal import ApusClient
internal import ApusPrimitives

/// One run of `apus produce`: takes the input line by line, and says what fails when it is known, not
/// only at the end, which may never come (`tail -f`).
struct ProduceRun {
    private let producer: Producer
    private let topic: String
    private let form: LineForm
    private let session: ClusterSession
    private var lines: TypedLines
    /// Lines that were sent, or skipped because they are blank.
    private var linesDone = 0
    private var recordsSent = 0
    /// Partitions whose first failure was said. Others of theirs are counted only.
    private var said: Set<TopicPartition> = []
    /// That of what failed first: what follows is its consequence as a rule.
    private(set) var code = ExitCode.success

    init(_ producer: Producer, topic: String, _ form: LineForm, _ session: ClusterSession) {
        self.producer = producer
        self.topic = topic
        self.form = form
        self.session = session
        lines = TypedLines(isRaw: form.isRaw)
    }

    /// Sends lines until the input ends, or it makes no sense to go on.
    mutating func sendAll() async {
        do {
            try await createTopicIfMissing()
            while true {
                let piece = try await session.shell.input.read()
                if await sayFailures().isUnreachable {
                    // Each batch would wait for its time to run out.
                    if !piece.isEmpty || (try? lines.add(piece))?.isEmpty != true {
                        say(ClientError.invalid("the input after line \(linesDone) was not sent"))
                    }
                    return
                }
                try await send(piece)
                _ = await sayFailures()
                if piece.isEmpty { return }
            }
        } catch {
            say(error)
        }
    }

    /// Waits for the answers to all that was sent.
    mutating func finish() async -> ProducerReport {
        let report = await producer.flush()
        say(report)
        return report
    }

    /// The lines that end with a piece; of an empty one, the end of the input, the last line.
    private mutating func send(_ piece: Bytes) async throws {
        var records: [ProducerRecord] = []
        var numbers: [Int] = []
        var problem: ClientError?
        for line in try ended(by: piece) {
            do throws(LineForm.Malformed) {
                if let record = try form.record(line) {
                    records.append(record)
                    numbers.append(linesDone + 1)
                }
            } catch {
                problem = notSent(error.reason)
                break
            }
            linesDone += 1
        }
        try await producer.send(records, to: topic)
        if producer.configuration.keepsReceipts { await writeReceipts(ofLines: numbers) }
        recordsSent += records.count
        if let problem { throw problem }
    }

    /// Says so if the topic is new: its name may be misspelt.
    private func createTopicIfMissing() async throws {
        do {
            _ = try await session.cluster.describe(topics: [topic]).topic(topic)
        } catch ClientError.missing {
            try await producer.send([], to: topic)
            session.note("topic \"\(topic)\" did not exist and was created")
        }
    }

    /// Waits for the lines that were just sent, and says where each went.
    private func writeReceipts(ofLines numbers: [Int]) async {
        _ = await producer.flush()
        for receipt in await producer.takeReceipts() {
            let line = numbers[receipt.number - 1 - recordsSent]
            if session.usesJSON {
                var object = JSONObject(session.output)
                object.add("line", Int64(line))
                object.add(receipt.partition)
                object.add("offset", receipt.offset?.rawValue)
                object.end()
            } else {
                session.output.write(
                    "line \(line): \(receipt.partition) offset \(receipt.offset.text)\n")
            }
        }
        session.output.flush()
    }

    private mutating func ended(by piece: Bytes) throws -> [Bytes] {
        do { return try lines.add(piece) } catch { throw notSent(error.reason) }
    }

    private func notSent(_ reason: String) -> ClientError {
        .invalid(
            "line \(linesDone + 1) \(reason); correct it, then send it and those after it again")
    }

    // MARK: Complaints

    /// What failed so far, said where it is new.
    private mutating func sayFailures() async -> ProducerReport {
        let report = await producer.progress
        say(report)
        return report
    }

    private mutating func say(_ report: ProducerReport) {
        for (partition, error) in report.failures.sorted(by: { $0.key < $1.key })
        where said.insert(partition).inserted { say(error) }
    }

    private mutating func say(_ error: any Error) {
        let code = session.say(error)
        if case .success = self.code { self.code = code }
    }
}

extension ProducerReport {
    fileprivate var isUnreachable: Bool { failures.values.contains(where: \.isUnreachable) }
}
