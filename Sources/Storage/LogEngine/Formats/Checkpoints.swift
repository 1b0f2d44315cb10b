package import ApusPrimitives

/// Kafka's text checkpoints: a version (0), the number of lines, the lines.
package enum CheckpointText {
    /// Larger files are not read.
    package static let sizeLimit = 64 << 20

    static func head(count: Int) -> String { "0\n\(count)\n" }

    package static func encode(_ lines: [String]) -> Bytes {
        var text = head(count: lines.count)
        for line in lines { text += line + "\n" }
        return Bytes(text)
    }

    /// Returns the lines after the header, each split at spaces.
    package static func decode(
        _ bytes: Bytes, fields: Int, file: String
    ) throws(LogError) -> [[Substring]] {
        func damaged(_ line: Int, _ reason: String) -> LogError {
            .corrupt(file: file, position: line, reason: "line \(line + 1): \(reason)")
        }
        guard let text = bytes.text else { throw damaged(0, "not text") }
        // Split bytes, not characters, which cost several times as much. There may be thousands of
        // lines.
        let lines = text.utf8.split(separator: UInt8(ascii: "\n")).map { Substring($0) }
        // Kafka creates the file empty, and fills it later.
        guard let version = lines.first else { return [] }
        guard version == "0" else { throw damaged(0, "version \(version), 0 expected") }
        guard lines.count > 1, let count = Int(lines[1]), count == lines.count - 2 else {
            throw damaged(
                1, "\(max(lines.count - 2, 0)) lines follow, which differs from the declared count")
        }
        var entries: [[Substring]] = []
        entries.reserveCapacity(count)
        for (number, line) in lines.enumerated().dropFirst(2) {
            let parts = line.utf8.split(separator: UInt8(ascii: " ")).map { Substring($0) }
            guard parts.count == fields else {
                throw damaged(number, "\(parts.count) fields, \(fields) expected")
            }
            entries.append(parts)
        }
        return entries
    }
}

/// A file of the log directory with an offset for each partition.
package enum OffsetCheckpoint: String {
    case recoveryPoint = "recovery-point-offset-checkpoint"
    case logStart = "log-start-offset-checkpoint"
    case highWatermark = "replication-offset-checkpoint"
    /// Up to where a compacted log has been cleaned.
    case cleaner = "cleaner-offset-checkpoint"

    package static func encode(_ offsets: [(TopicPartition, Offset)]) -> Bytes {
        CheckpointText.encode(offsets.map { "\($0.0.topic) \($0.0.partition) \($0.1)" })
    }

    package static func decode(
        _ bytes: Bytes, file: String
    ) throws(LogError) -> [TopicPartition: Offset] {
        var offsets: [TopicPartition: Offset] = [:]
        let entries = try CheckpointText.decode(bytes, fields: 3, file: file)
        for (number, parts) in entries.enumerated() {
            guard let partition = Int32(parts[1]), partition >= 0,
                let offset = Int64(parts[2]).map(Offset.init(rawValue:)),
                offset >= .zero, offset <= .largestBase
            else {
                throw .corrupt(
                    file: file, position: number + 2,
                    reason: "line \(number + 3): not a partition and an offset")
            }
            let key = TopicPartition(topic: String(parts[0]), partition: .init(partition))
            offsets[key] = offset
        }
        return offsets
    }

    /// What happens if the file is lost, for the operator.
    var consequence: String {
        switch self {
        case .recoveryPoint:
            "after a crash every log is checked from its start, and one with damage before its end "
                + "is left as it is"
        case .logStart: "records that were deleted since the last retention can be read again"
        case .highWatermark: "records count as replicated once the replicas have fetched again"
        case .cleaner: "compacted logs are cleaned from their start"
        }
    }
}

/// `leader-epoch-checkpoint` of a partition: a line `epoch start-offset` for each epoch.
package enum LeaderEpochCheckpoint {
    package static let fileName = "leader-epoch-checkpoint"

    package static func encode(_ entries: [LeaderEpochs.Entry]) -> Bytes {
        CheckpointText.encode(entries.map { "\($0.epoch) \($0.start)" })
    }

    package static func decode(_ bytes: Bytes, file: String) throws(LogError) -> [LeaderEpochs
        .Entry]
    {
        var entries: [LeaderEpochs.Entry] = []
        for (number, parts) in try CheckpointText.decode(bytes, fields: 2, file: file).enumerated()
        {
            guard let epoch = Int32(parts[0]), let start = Int64(parts[1]), epoch >= 0, start >= 0
            else {
                throw .corrupt(
                    file: file, position: number + 2,
                    reason: "line \(number + 3): not an epoch and an offset")
            }
            entries.append(LeaderEpochs.Entry(epoch: LeaderEpoch(epoch), start: Offset(start)))
        }
        return entries
    }
}

/// `partition.metadata`: which topic the partition's directory belongs to.
package enum PartitionMetadata {
    package static let fileName = "partition.metadata"
    private static let head = "version: 0\ntopic_id: "

    package static func encode(_ topic: TopicID) -> Bytes { Bytes("\(head)\(topic)") }

    package static func decode(_ bytes: Bytes, file: String) throws(LogError) -> TopicID {
        guard let text = bytes.text else {
            throw .corrupt(file: file, position: 0, reason: "not text")
        }
        // The fast path for a file exactly as it was written. A start reads one for each partition.
        if text.utf8.starts(with: head.utf8),
            let id = bytes.slice(head.utf8.count..<bytes.count).text, let topic = TopicID(id)
        {
            return topic
        }
        var version: Substring?
        var topic: TopicID?
        for line in text.split(separator: "\n") {
            guard let colon = line.firstIndex(of: ":") else { continue }
            let value = line[line.index(after: colon)...].drop { $0 == " " }
            switch line[..<colon] {
            case "version": version = value
            case "topic_id": topic = TopicID(value)
            default: break
            }
        }
        guard version == "0", let topic else {
            throw .corrupt(
                file: file, position: 0,
                reason: "lines \"version: 0\" and \"topic_id: <22 characters>\" expected")
        }
        return topic
    }
}
