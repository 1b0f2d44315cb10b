internal import ApusPrimitives
internal import LogCore

/// Follows the records that a job with state appends to another of its own inputs, as jobs without
/// `rekey` do to change a key. Blocks.
///
/// On a backlog such a record would come back long after the other inputs have passed its time. So an
/// instance that has all partitions handles it *early*, right after the call that has appended it. A
/// header then tells the job to skip it when it comes back.
///
/// Bound: `queue` has records of the round's output only, and `watchLimit` limits the fingerprints.
final class OwnInputs {
    /// A record in the round's output.
    struct Appended {
        let input: Int
        let partition: Int
        let part: Int
        let index: Int
        let record: LogRecord
        /// The inputs whose handlers have led to it.
        let path: [Int]
    }

    private struct Fingerprint: Hashable {
        let input: Int
        let timestamp: Int64?
        let key: UInt32?
        let value: UInt32?
    }

    /// Its value is the job's name, or for a record that was handled early, `OwnedPartition.mark(for:)`.
    static let header = "apus.job"
    /// How many records of each input are compared. A replay shows among the first.
    private static let watchLimit = 2048

    @safe @exclusivity(unchecked) private(set) var queue = Queue<Appended>()
    /// The round must not go past this time, because a record of it has to come back first.
    @safe @exclusivity(unchecked) private(set) var roundEnd: Int64?
    private let stage: JobStage
    private let backend: any EventBackend
    private let warnings: JobWarnings
    private let numbers: [String: Int]
    private let hasAllPartitions: Bool
    /// The inputs whose handlers need offsets.
    private var notEarly: Set<Int> = []
    /// By input, the time of the round's first record that is left to come back through it.
    private var returning: [Int: Int64] = [:]
    @safe @exclusivity(unchecked) private var watched: [Int]
    /// Records that another job, or this one before a reset, may have appended.
    private var foreign: Set<Fingerprint> = []
    private var own: Set<Fingerprint> = []
    @safe @exclusivity(unchecked) private var lastOutput = ""

    init(
        _ stage: JobStage, hasAllPartitions: Bool, _ backend: any EventBackend,
        _ warnings: JobWarnings
    ) {
        (self.stage, self.hasAllPartitions) = (stage, hasAllPartitions)
        (self.backend, self.warnings) = (backend, warnings)
        let inputs = stage.job.inputs
        numbers = Dictionary(inputs.indices.map { (inputs[$0].topic, $0) }) { $1 }
        watched = inputs.map { inputs.count > 1 && !$0.isOfStep ? 0 : Self.watchLimit }
    }

    func beginRound() { (queue, roundEnd, returning) = (Queue(), nil, [:]) }

    /// Whether the job has appended the record, and has left it to come back.
    func isOwn(_ record: LogRecord) -> Bool {
        record.header(Self.header) == RecordBytes(stage.job.name)
    }

    /// Whether it wants to `note` further records of the input.
    func watches(_ input: Int) -> Bool { watched[input] < Self.watchLimit }

    /// Notes a record that has come from an input. Throws if the job has appended the same one.
    func note(_ record: LogRecord, of input: Int, in owned: OwnedPartition) throws {
        watched[input] += 1
        let writer = record.header(Self.header)
        guard writer.map({ $0 != RecordBytes(stage.job.name) }) ?? owned.isNew else { return }
        let print = Fingerprint(
            input: input, timestamp: record.timestamp, key: record.key?.bytes.murmur2,
            value: record.value?.bytes.murmur2)
        foreign.insert(print)
        if own.contains(print) { throw replayError(in: input) }
    }

    /// Marks and queues what the call that has just ended has appended to the job's inputs.
    ///
    /// - Parameter path: the inputs that have led to the call, its own last. Empty for a timer.
    func collect(from context: JobContext, path: @autoclosure () -> [Int]) throws {
        let effects = context.effects
        for (part, index) in effects.appended where isInput(part, of: effects) {
            // A record that goes back to its own topic is meant to wait at the end of that queue.
            guard let input = numbers[effects.output.parts[part].topic], input != context.input
            else { continue }
            let new = effects.output.parts[part].records[index]
            let writer = LogHeader(Self.header, RecordBytes(stage.job.name))
            effects.output.setHeader(writer, ofRecord: index, in: part)
            let (path, now) = (path(), max(context.owned?.turn ?? 0, context.timestamp))
            // A record may return unchanged to the input that it came from, as from a topic for retries.
            if !path.contains(input), !isOwn(context.current) { try watch(new, of: input) }
            guard let time = new.timestamp, time <= now, roundEnd == nil, !path.contains(input),
                let partition = earlyPartition(of: new, in: input)
            else {
                returning[input] = returning[input] ?? new.timestamp
                continue
            }
            // The job's own records keep their order in a topic.
            if let ahead = returning[input] {
                roundEnd = max(ahead, time)
                continue
            }
            let record = LogRecord(
                partition: partition, offset: -1, timestamp: time, key: new.key, value: new.value,
                headers: new.headers)
            queue.append(
                Appended(
                    input: input, partition: partition, part: part, index: index, record: record,
                    path: path + [input]))
        }
    }

    /// It remembers the last topic that was not an input, so most records need no dictionary lookup.
    private func isInput(_ part: Int, of effects: RoundEffects) -> Bool {
        let topic = effects.output.parts[part].topic
        if topic == lastOutput { return false }
        if numbers[topic] == nil { lastOutput = topic }
        return numbers[topic] != nil
    }

    /// The first of the queue has been handled early.
    func markFirst(in output: inout EventOutput, with mark: RecordBytes?) {
        guard let first = queue.popFirst() else { return }
        output.setHeader(LogHeader(Self.header, mark), ofRecord: first.index, in: first.part)
    }

    /// Leaves the records of the queue to come back through their topics.
    ///
    /// - Parameters:
    ///   - needsOffsets: whether the first one's handler has asked for its record.
    ///   - ahead: the time of a record that the first one has to follow.
    func postpone(needsOffsets: Bool, after ahead: Int64 = .min) {
        guard let first = queue.first else { return }
        if needsOffsets { notEarly.insert(first.input) }
        (queue, roundEnd) = (Queue(), max(first.record.timestamp, ahead))
    }

    private func earlyPartition(of record: NewRecord, in input: Int) -> Int? {
        let count = stage.partitions
        let partition =
            count == 1 ? 0 : record.key.flatMap { backend.partition(of: $0, among: count) }
        if hasAllPartitions, partition != nil, !notEarly.contains(input) { return partition }
        let reason =
            !hasAllPartitions
            ? "several instances or threads share the job"
            : partition == nil
                ? "keys do not decide its partitions" : "its handler uses context.record"
        warnings.warn(
            .ownInput,
            "the job \(stage.job.name) appends to its own input \(stage.job.inputs[input].topic), and "
                + "\(reason); on a backlog, those records reach tables, windows and joins too late, "
                + "so change keys with job.rekey instead")
        return nil
    }

    private func watch(_ record: NewRecord, of input: Int) throws {
        guard own.count < Self.watchLimit else { return }
        let print = Fingerprint(
            input: input, timestamp: record.timestamp, key: record.key?.bytes.murmur2,
            value: record.value?.bytes.murmur2)
        own.insert(print)
        if foreign.contains(print) { throw replayError(in: input) }
    }

    private func replayError(in input: Int) -> EventLogError {
        EventLogError(
            .invalidArgument,
            "the job \(stage.job.name) appends records to its own input \(stage.job.inputs[input].topic) "
                + "that an earlier job has appended already, so it would count them twice; give it an "
                + "empty topic for them, or change keys with job.rekey")
    }
}

extension OwnedPartition {
    func hasHandledEarly(_ record: LogRecord, of topic: String) -> Bool {
        guard mark != nil, record.hasHeaders, let value = record.header(OwnInputs.header) else {
            return false
        }
        return value == mark(for: topic)
    }

    /// It names the topic, because another program may copy a record's headers to another input.
    func mark(for topic: String) -> RecordBytes? {
        mark.map { RecordBytes($0.bytes.array + " \(topic)".utf8) }
    }

    /// Chooses its `mark`, unless it has one. That is lost with the state, so that a job which starts
    /// again does not skip the records.
    func ensureMark(of job: String, _ runtime: EventRuntime) throws {
        if mark != nil { return }
        let new = RecordBytes("\(job) \(UUID128.random(runtime.world.random))")
        try state.set(StateKey.job(.mark), to: new.bytes)
        mark = new
    }
}
