internal import ApusPrimitives
internal import LogCore

/// Recognises a record in a log that has been restored.
struct RecordFingerprint: Equatable, Sendable {
    var offset: Int64
    let timestamp: Int64
    /// The checksum covers the key and the value.
    let checksum: UInt32

    static func checksum(key: RecordBytes?, value: RecordBytes?) -> UInt32 {
        CRC32C.checksum(value?.bytes ?? .empty, continuing: CRC32C.checksum(key?.bytes ?? .empty))
    }

    /// Whether both are the same record, at whichever offsets.
    func matches(_ other: RecordFingerprint?) -> Bool {
        timestamp == other?.timestamp && checksum == other?.checksum
    }
}

extension RecordFingerprint {
    init(_ record: LogRecord) {
        self.init(
            offset: record.offset, timestamp: record.timestamp,
            checksum: Self.checksum(key: record.key, value: record.value))
    }
}

/// How much of one partition of an input a state reflects.
struct InputProgress: Equatable, Sendable {
    var topicID: String
    /// The offset after what has been handled, and after any markers that follow it.
    var next: Int64
    /// The first and the last record that were handled. Earlier releases did not keep them.
    var first: RecordFingerprint?
    var last: RecordFingerprint?

    /// A group keeps this text beside its offset. It names the state that the offset was committed
    /// with, even after a restore has translated the offset.
    static func stamp(of progress: InputProgress?) -> String {
        guard let progress, progress.next > 0 else { return "0" }
        return "\(progress.next).\(String(CRC32C.checksum(Bytes(progress.topicID)), radix: 16))"
    }
}

/// What an output had at least, once a commit was complete.
struct OutputProgress: Equatable, Sendable {
    var topicID: String
    /// A lower bound of the sum of the partitions' ends.
    var size: Int64
    /// The last record that the stage has written. Its offset is not known.
    var last: RecordFingerprint?
    /// Whether that record has no value, so that compaction may remove it.
    var endsWithTombstone = false
}

/// Says which input one partition of a state reflects. It is the last record of each commit there.
struct StageProgress: Equatable, Sendable {
    /// Counts the commits. The first record of each has the same number.
    var commit: Int64 = 0
    /// The id of the topic that it was written to. A state that was restored has another by now.
    var stateTopicID = ""
    /// Topic names are ASCII.
    var inputs: [String: InputProgress] = [:]
    /// Topic names are ASCII.
    var outputs: [String: OutputProgress] = [:]

    func isFromOtherTopic(than id: String) -> Bool { commit > 0 && stateTopicID != id }
}

/// What the program has decided about one partition of an input while the job was stopped. It waits in
/// the state until the next commit.
struct InputReset: Equatable, Sendable {
    let topicID: String
    let offset: Int64
    /// If true, it only gives up the records that were deleted before `offset`.
    let skipsOnlyDeleted: Bool
}

// MARK: Stored forms

// Stored states depend on these layouts. A later release may add fields at the end.

extension StageProgress {
    init(stored: Bytes) throws {
        var reader = ByteReader(stored)
        commit = try reader.readVarlong()
        stateTopicID = try reader.readString(compact: true)
        for _ in 0..<max(try reader.readVarint(), 0) {
            let topic = try reader.readString(compact: true)
            inputs[topic] = InputProgress(
                topicID: try reader.readString(compact: true), next: try reader.readVarlong(),
                first: try reader.readFingerprint(), last: try reader.readFingerprint())
        }
        for _ in 0..<max(try reader.readVarint(), 0) {
            let topic = try reader.readString(compact: true)
            outputs[topic] = OutputProgress(
                topicID: try reader.readString(compact: true), size: try reader.readVarlong(),
                last: try reader.readFingerprint(), endsWithTombstone: try reader.readBool())
        }
    }

    var stored: Bytes {
        var writer = ByteWriter()
        writer.writeVarlong(commit)
        writer.write(string: stateTopicID, compact: true)
        writer.writeVarint(Int32(inputs.count))
        for (topic, input) in inputs.sorted(by: { $0.key < $1.key }) {
            writer.write(string: topic, compact: true)
            writer.write(string: input.topicID, compact: true)
            writer.writeVarlong(input.next)
            writer.write(fingerprint: input.first)
            writer.write(fingerprint: input.last)
        }
        writer.writeVarint(Int32(outputs.count))
        for (topic, output) in outputs.sorted(by: { $0.key < $1.key }) {
            writer.write(string: topic, compact: true)
            writer.write(string: output.topicID, compact: true)
            writer.writeVarlong(output.size)
            writer.write(fingerprint: output.last)
            writer.write(output.endsWithTombstone)
        }
        return writer.finish()
    }
}

extension InputProgress {
    /// The value under `StateKey.Kind.position`, which only stored states have.
    var storedPosition: Bytes { Bytes(numbers: next, rest: Bytes(topicID)) }

    init(storedPosition: Bytes) throws {
        var reader = ByteReader(storedPosition)
        next = try reader.readInt64()
        topicID = try reader.readBytes(count: reader.remaining).text ?? ""
    }
}

extension InputReset {
    init(stored: Bytes) throws {
        var reader = ByteReader(stored)
        topicID = try reader.readString(compact: true)
        offset = try reader.readVarlong()
        skipsOnlyDeleted = try reader.readBool()
    }

    var stored: Bytes {
        var writer = ByteWriter()
        writer.write(string: topicID, compact: true)
        writer.writeVarlong(offset)
        writer.write(skipsOnlyDeleted)
        return writer.finish()
    }
}

extension ByteReader {
    fileprivate mutating func readFingerprint() throws -> RecordFingerprint? {
        guard try readBool() else { return nil }
        return RecordFingerprint(
            offset: try readVarlong().asEventTime, timestamp: try readVarlong(),
            checksum: try readUInt32())
    }
}

extension ByteWriter {
    fileprivate mutating func write(fingerprint: RecordFingerprint?) {
        write(fingerprint != nil)
        guard let fingerprint else { return }
        writeVarlong(fingerprint.offset)
        writeVarlong(fingerprint.timestamp)
        write(fingerprint.checksum)
    }
}
