internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// The context of one attempt's task. It decides what becomes of a bad record.
struct AttemptContext: ConnectorContext {
    typealias BadRecord = (origin: ConnectRecord.Origin, reason: String, stage: String)

    struct RecordID: Hashable {
        let partition: EventPartition
        let topicID: String
        let offset: Int64

        init(_ origin: ConnectRecord.Origin) {
            partition = origin.partition
            topicID = origin.partition.topicID
            offset = origin.raw.offset
        }
    }

    private static let mostRemembered = 50_000

    static let advice =
        "; to set such records aside, set errors.tolerance=all and errors.deadletterqueue.topic.name"

    static let commitWait =
        "a commit; check that its topics have leaders and enough in-sync replicas"

    let run: ConnectorRun
    let toleratesErrors: Bool
    /// nil unless bad records become dead letters.
    let letters: DeadLetterTopic?
    let lettersTopic: String?
    private let group: String
    private let isSource: Bool
    private let awaitedCommit = Watched<ConnectorWaits.Wait?>(nil)
    private let waits = ConnectorWaits.current
    private let writesContextHeaders: Bool

    /// - Parameter sources: the topics that a sink reads.
    init(_ plan: ConnectorPlan, _ run: ConnectorRun, group: String, sources: [String]) async throws
    {
        self.run = run
        self.group = group
        isSource = plan.isSource
        toleratesErrors = plan.toleratesErrors
        writesContextHeaders = plan.writesContextHeaders
        lettersTopic = plan.toleratesErrors ? plan.deadLetters : nil
        letters =
            if let lettersTopic {
                try await run.log.deadLetterTopic(lettersTopic, for: sources)
            } else { nil }
    }

    var name: String { run.status.name }
    var host: ConnectHost { run.host }

    var hooks: ConnectorHooks {
        var hooks = ConnectorHooks(warn: run.warn)
        hooks.didAssign = { hasWork in
            if !hasWork { endCommitWait() }
            run.noteAssigned(hasWork: hasWork)
        }
        hooks.inform = run.inform
        // A source says itself when it has something to commit.
        hooks.didStall = { if $0, !isSource { expectCommit() } }
        hooks.didCommit = { count in
            endCommitWait()
            run.update { $0.records += count }
            if count > 0 { run.noteRunning(isWorking: true) }
        }
        return hooks
    }

    /// Counts the time until the next commit as a wait.
    func expectCommit() {
        awaitedCommit.update { $0 = $0 ?? waits?.begin(Self.commitWait, isOverdue: !isSource) }
    }

    func endCommitWait() { awaitedCommit.update { $0.take() }?.end() }

    func inform(_ sentence: String) { run.inform(sentence) }
    func warn(_ sentence: String) { run.warn(sentence) }
    func noteConnected() { run.noteRunning(isWorking: true) }
    func noteRetained(bytes: Int64) { run.update { $0.retainedBytes = bytes } }

    func reject(_ record: ConnectRecord, because reason: String) async throws {
        guard let origin = record.origin else { throw ConnectError(.failure, reason) }
        guard toleratesErrors else {
            throw ConnectError(.record, "\(Self.title(of: origin)): \(reason)\(Self.advice)")
        }
        try await setAside([(origin, reason, "TASK_PUT")])
    }

    /// Writes the dead letters of a sink's records, and counts them.
    func setAside(_ all: [BadRecord]) async throws {
        let bad = run.setAside.update { known in all.filter { !known.contains(RecordID($0.origin)) }
        }
        try await letters?.write(
            bad.map { origin, reason, stage in
                let cause = ConnectError(.record, run.redacted(reason))
                var letter = NewRecord(
                    deadLetter: origin.raw, of: origin.partition.topic, group: group, error: cause)
                letter.headers += contextHeaders(
                    origin.partition.topic, origin.raw, stage: stage, reason: "\(cause)")
                return (letter, "offset \(origin.raw.offset) of \(origin.partition)")
            })
        run.setAside.update { known in
            if known.count > Self.mostRemembered { known = [] }
            known.formUnion(bad.map { RecordID($0.origin) })
        }
        for (origin, reason, _) in bad { count("\(Self.title(of: origin)): \(reason)") }
    }

    /// Counts a record that is set aside, and warns each time that the count gains a digit.
    func count(_ description: @autoclosure () -> String) {
        run.update { $0.setAside += 1 }
        let count = run.status.setAside
        guard "\(count)".utf8.count > "\(count - 1)".utf8.count || count == 1 else { return }
        let fate =
            lettersTopic.map { "moved to \($0)" }
            ?? "dropped, because no errors.deadletterqueue.topic.name is set"
        warn(
            "\(count.counted("bad record")) \(count == 1 ? "was" : "were") \(fate); the last is \(description())"
        )
    }

    /// Kafka Connect's headers of a dead letter. Those of a source are always written, because it has no others.
    func contextHeaders(_ topic: String, _ raw: LogRecord?, stage: String, reason: String)
        -> [LogHeader]
    {
        guard writesContextHeaders || raw == nil else { return [] }
        let facts: KeyValuePairs<String, String?> = [
            "topic": topic, "partition": raw.map { "\($0.partition)" },
            "offset": raw.map { "\($0.offset)" },
            "connector.name": name, "task.id": "0", "stage": stage,
            "exception.message": String(decoding: reason.utf8.prefix(1024), as: UTF8.self),
        ]
        return facts.compactMap { name, value in
            value.map { LogHeader("__connect.errors." + name, RecordBytes($0)) }
        }
    }

    private static func title(of origin: ConnectRecord.Origin) -> String {
        "the record at offset \(origin.raw.offset) of \(origin.partition)"
    }
}
