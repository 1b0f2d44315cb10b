internal import ApusPrimitives
internal import LogCore

/// Packs what one partition of a step has re-keyed in a round into parcels. Blocks.
///
/// Whenever the partition has moved on, every partition downstream gets a parcel, even without records.
final class Outbox {
    private let upstream: Int
    private let state: PartitionState
    /// The number of the next parcel for each partition downstream.
    private var numbers: [Int64]
    /// The turn of the last record that the partition had handled when it was loaded.
    let storedTurn: Int64
    /// What the last parcels of this assignment said.
    private var sent: (watermark: Int64, progress: Bytes?) = (.min, nil)

    /// - Parameter partitions: those of the step's topic.
    init(of step: String, upstream: Int, partitions: Int, in state: PartitionState) throws {
        (self.upstream, self.state) = (upstream, state)
        (storedTurn, numbers) = try Self.stored(
            try state.get(StateKey.job(.outbox)), of: step, partitions: partitions)
    }

    /// Reads the value under `StateKey.Kind.outbox`.
    static func stored(_ value: Bytes?, of step: String, partitions: Int) throws -> (
        turn: Int64, numbers: [Int64]
    ) {
        guard let value else { return (0, Array(repeating: 0, count: partitions)) }
        var reader = ByteReader(value)
        let turn = try reader.readInt64().asEventTime
        guard reader.remaining == 8 * partitions else {
            throw EventLogError(
                .partitionsDiffer,
                "the topic \(step) has got another number of partitions; reset the job with "
                    + "log.reset(job), or give it a new name", refusal: .changedPartitions)
        }
        return (turn, try (0..<partitions).map { _ in try reader.readInt64().asEventTime })
    }

    /// The parcels for each partition downstream; none if there is nothing new.
    ///
    /// - Parameters:
    ///   - records: the numbers of this partition's records in `all`.
    ///   - progress: nil while the input that has been handled has effects still to come.
    func parcels(
        of records: [Int32], in all: RekeyedRecords.Taken, turn: Int64, watermark: Int64,
        progress: [Origin: Int64]?,
        closingAt limit: Int
    ) throws -> [[NewRecord]] {
        let progress = progress.map(Origin.encode) ?? sent.progress
        if records.isEmpty, sent == (watermark, progress) { return [] }
        sent = (watermark, progress)
        var routed = [[Int32]](repeating: [], count: numbers.count)
        for record in records {
            if case let partition = all[record].partition, partition >= 0 {
                routed[partition].append(record)
            } else {
                for partition in routed.indices { routed[partition].append(record) }
            }
        }
        let parcels = routed.indices.map {
            pack(routed[$0], in: all, for: $0, closingAt: limit)
        }
        var writer = ByteWriter(capacity: 8 + 8 * numbers.count)
        for number in [turn] + numbers { writer.write(number) }
        try state.set(StateKey.job(.outbox), to: writer.finish())
        return parcels
    }

    /// A record that exceeds `limit` has a parcel to itself, so that it fits the topic.
    private func pack(
        _ records: [Int32], in all: RekeyedRecords.Taken, for partition: Int,
        closingAt limit: Int
    )
        -> [NewRecord]
    {
        var (parcels, start, size) = ([NewRecord](), 0, 0)
        func close(before end: Int, watermark: Int64, progress: Bytes?) {
            let bytes = Parcel.encode(
                records[start..<end], of: all, upstream: upstream, number: numbers[partition],
                watermark: watermark, progress: progress)
            parcels.append(NewRecord(RecordBytes(bytes)))
            numbers[partition] += 1
            (start, size) = (end, 0)
        }
        for index in records.indices {
            let own = all[records[index]].size
            if size > 0, size + own > limit {
                close(before: index, watermark: all[records[index]].turn, progress: nil)
            }
            size += own
        }
        if size > limit, let last = records.last {
            close(before: records.count, watermark: all[last].turn, progress: nil)
        }
        close(before: records.count, watermark: sent.watermark, progress: sent.progress)
        return parcels
    }
}
