internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Synchronization

/// `apus consume --group`: reads topics as a member of a consumer group, and commits how far they
/// have been printed.
///
/// Offsets are committed after the records before them were written to standard output, so the group
/// prints each record at least once. What happens to the group is reported on standard error.
struct GroupRead {
    /// The partitions whose positions the consumer has moved after a loss.
    private final class Resets: Sendable {
        private let partitions = Mutex<[KafkaPartition]>([])

        func add(_ partition: KafkaPartition) { partitions.withLock { $0.append(partition) } }

        func take() -> [KafkaPartition] { partitions.withLock { exchange(&$0, with: []) } }
    }

    let group: String
    /// Where the group has committed nothing.
    let start: OffsetQuery
    let limit: Int?
    let follows: Bool
    var printer: RecordPrinter

    /// Joins, prints until it is enough or `stop` is made, and leaves. If records were gone before
    /// the group had read them, it prints the rest and then fails.
    func run(_ topics: [ClusterMetadata.Topic], readsCommitted: Bool, _ session: ClusterSession)
        async throws -> ExitCode
    {
        let ends = try await ReadEnds.of(
            follows ? [] : topics.flatMap(\.partitionIDs), readsCommitted: readsCommitted,
            session.admin)
        let notes = Notes()
        let code = Mutex(ExitCode.success)
        let resets = Resets()
        let hooks = ConsumerHooks(
            assigned: { notes.add(Self.describe($0)) },
            dataLost: { loss in
                code.withLock { $0 = .failed }
                resets.add(loss.partition)
                notes.add(
                    "offset \(loss.offset) of partition \(loss.partition) no longer exists; "
                        + "reading from \(loss.resumeOffset)")
            })
        return try await Kafka.reading(session.cluster, committed: readsCommitted) { kafka in
            let shown = try await kafka.consume(
                .topics(topics.map(\.name)), key: .optional(.bytes), value: .optional(.bytes),
                group: group,
                until: follows ? .never : ends.readEnd,
                settings: settings(from: kafka.settings.consumer),
                hooks: hooks
            ) { try await print($0, until: ends, notes, resets, session) }
            tell("left after \(shown.counted("record"))", session)
            return code.withLock { $0 }
        }
    }

    private func settings(from base: ConsumerSettings) -> ConsumerSettings {
        var settings = base
        // Every cluster and every other client knows these.
        (settings.groupProtocol, settings.assignors) = (.classic, [.range])
        (settings.commitMode, settings.resetsOutOfRange) = (.manual, true)
        settings.followsPartitions = follows
        settings.start =
            switch start {
            case .earliest: .earliest
            case .time(let time): .timestamp(time.rawValue)
            default: .latest
            }
        return settings
    }

    /// - Returns: how many records were printed.
    private nonisolated(nonsending) func print(
        _ records: ConsumerRecords<KafkaBytes?, KafkaBytes?>, until ends: ReadEnds, _ notes: Notes,
        _ resets: Resets, _ session: ClusterSession
    ) async throws -> Int {
        var ends = ends
        var shown = 0
        // The last offset committed for each partition that was reset, or from which records were printed.
        var committed: [KafkaPartition: Int64] = [:]
        while session.output.isOpen, !session.shell.stop.isMade, shown != limit {
            let batch = try await records.nextBatchToPrint(limit: (limit ?? .max) - shown)
            for sentence in notes.take() { tell(sentence, session) }
            if let batch {
                for record in batch { try await printer.write(record, session.output) }
                shown += batch.count
                for partition in batch.nextOffsets.keys { committed[partition] = -1 }
            }
            // No record may follow, and the next run would meet the same loss.
            for partition in resets.take() { committed[partition] = -1 }
            session.output.flush()
            guard session.output.isOpen else { break }
            // Positions, because they also pass the transaction markers after the last record. The
            // batch's own offsets matter if its partitions were lost meanwhile.
            let positions = (batch?.nextOffsets ?? [:]).merging(records.consumer.positions) { $1 }
            committed = committed.filter { positions[$0.key] != nil }
            let offsets = positions.filter { partition, position in
                committed[partition].map { $0 != position.offset } ?? false
            }
            committed.merge(offsets.mapValues(\.offset)) { $1 }
            try await Self.commit(offsets, of: group, records.consumer, session)
            guard let batch else {
                let moved = try await ends.move(records.consumer, session)
                if moved.isEmpty { break }
                continue
            }
            if batch.isEmpty { try await ends.checkWait(at: positions, session) }
        }
        return shown
    }

    /// A rebalance that prevents the commit is reported, and is not a failure.
    static nonisolated(nonsending) func commit(
        _ offsets: [KafkaPartition: GroupOffset], of group: String, _ consumer: KafkaConsumer,
        _ session: ClusterSession
    ) async throws {
        if offsets.isEmpty { return }
        do { try await consumer.commit(offsets) } catch let error as KafkaError
            where error.kind == .notAssigned
        {
            session.note(
                "group \"\(group)\": it rebalances without waiting: "
                    + "what was printed last may be printed again")
        }
    }

    private static func describe(_ change: PartitionChange) -> String {
        let topics = Dictionary(grouping: change.partitions, by: \.topic).map { topic, partitions in
            "\(topic) \(partitions.map { "\($0.partition)" }.joined(separator: ","))"
        }
        let share =
            topics.isEmpty
            ? "no partition: all are assigned to other members"
            : topics.sorted().joined(separator: " and ")
        let member = change.consumer.groupMetadata
        return "generation \(member?.generation ?? -1), member \(member?.memberID ?? "") reads "
            + share
    }

    private func tell(_ sentence: String, _ session: ClusterSession) {
        session.note("group \"\(group)\": \(sentence)")
    }
}
