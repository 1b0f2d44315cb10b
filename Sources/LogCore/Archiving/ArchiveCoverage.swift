internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusRecordFormat

/// How much of a store a restore would give. `ArchiveStatus` is computed from it.
///
/// The file `apus-archive-lag` carries it to the next opening. The ledger cannot, because its heads also count
/// pieces that no catalog names yet.
struct ArchiveCoverage: Sendable {
    typealias Ends = [TopicPartition: (topicID: TopicID, end: Offset)]

    /// A restore would end at these offsets.
    var ends: Ends
    /// Nothing that was appended before this is missing from the archive.
    var currentAt: MonotonicTime

    /// A century, which keeps the nanoseconds from overflowing.
    private static let longestLagMilliseconds: Int64 = 100 * 365 * 86_400_000

    /// Goes on from what the last opening has saved.
    init(of archive: StoreArchive, _ clock: any Clock) {
        let ledger = archive.ledger
        ends = ledger.entries.mapValues { ($0.topicID, $0.head.nextOffset) }
        currentAt = clock.monotonic()
        let saved = Self.file(of: archive).read { reader in
            (
                time: try reader.readInt64(), writer: try reader.readInteger(UInt64.self),
                ends: try Self.readEnds(from: &reader)
            )
        }
        guard let saved else { return }
        if saved.writer == ledger.writer { ends = saved.ends }
        guard pendingRecords(in: archive.directory.logs { _ in true }) > 0 else { return }
        let lag = min(max(clock.wall().rawValue &- saved.time, 0), Self.longestLagMilliseconds)
        currentAt = currentAt.adding(milliseconds: -lag)
    }

    func pendingRecords(in logs: [Log]) -> Int64 {
        var pending: Int64 = 0
        for log in logs where log.topicPartition.topic != PartitionDirectoryName.metadataTopic {
            guard let extent = try? log.extent else { continue }
            let known = ends[log.topicPartition].flatMap {
                $0.topicID == log.topicID ? $0.end : nil
            }
            let count = extent.endOffset.distance(from: max(known ?? .zero, extent.startOffset))
            pending += min(max(count, 0), .max - pending)
        }
        return pending
    }

    func save(for archive: StoreArchive, _ clock: any Clock) {
        guard archive.directory.isLocked else { return }
        Self.file(of: archive).write { writer in
            writer.write(clock.wall().rawValue - clock.monotonic().milliseconds(since: currentAt))
            writer.write(archive.ledger.writer)
            writer.write(elementCount: ends.count, compact: false)
            for (partition, known) in ends.sorted(by: { $0.key < $1.key }) {
                writer.write(string: partition.topic, compact: false)
                writer.write(partition.partition.rawValue)
                writer.write(known.topicID)
                writer.write(known.end.rawValue)
            }
        }
    }

    private static func readEnds(from reader: inout ByteReader) throws -> Ends {
        var ends = Ends()
        for _ in 0..<(try reader.readCount(compact: false)) {
            let partition = TopicPartition(
                topic: try reader.readString(compact: false),
                partition: PartitionIndex(try reader.readInt32()))
            ends[partition] = (try reader.readUUID(), Offset(try reader.readInt64()))
        }
        return ends
    }

    private static func file(of archive: StoreArchive) -> HintFile {
        let context = archive.directory.context
        return HintFile(path: context.path + "/apus-archive-lag", files: context.world.files)
    }
}
