internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A place in a partition: the offset of the next record, and the leader epoch of the one before.
struct LogPosition: Equatable, Sendable {
    var offset: Offset
    var epoch = LeaderEpoch.none
}

/// One decompressed record batch and where it came from. Its records share it, so that reading one
/// allocates nothing.
final class OpenBatch: Sendable {
    let partition: TopicPartition
    let topicID: TopicID
    /// Changes when the partition is assigned again or its position is moved.
    let lease: Int
    let epoch: LeaderEpoch
    let isLogAppendTime: Bool
    let records: Records
    /// Of the records that a share group has lent. 0 for all others.
    let deliveryCount: Int16

    init(_ source: FetchedRecords, _ header: RecordBatchHeader, _ records: Records) {
        (partition, topicID, lease) = (source.partition, source.topicID, source.lease)
        epoch = header.partitionLeaderEpoch
        isLogAppendTime = header.attributes.timestampType == .logAppendTime
        self.records = records
        deliveryCount = 0
    }

    init(_ other: OpenBatch, deliveryCount: Int16) {
        (partition, topicID, lease) = (other.partition, other.topicID, other.lease)
        (epoch, isLogAppendTime, records) = (other.epoch, other.isLogAppendTime, other.records)
        self.deliveryCount = deliveryCount
    }
}

/// A record as it was fetched, without codecs.
struct RawRecord: Sendable {
    let batch: OpenBatch
    let place: RecordPlace
    /// With `takesWholeBatches`, how far the offsets of the records that it stands for go beyond its own.
    var furtherOffsets: Int64 = 0

    var next: LogPosition {
        LogPosition(offset: place.offset.advanced(by: furtherOffsets + 1), epoch: batch.epoch)
    }

    var size: Int { place.size }

    var record: Record {
        Record(
            offset: place.offset, timestamp: place.timestamp,
            key: batch.records.bytes(at: place.key), value: batch.records.bytes(at: place.value),
            // The headers were checked when the record was found.
            headers: (try? batch.records.headers(of: place)) ?? [])
    }
}

extension RecordPlace {
    fileprivate var size: Int { (key.range?.count ?? 0) + (value.range?.count ?? 0) }
}

/// What one fetch returned for one partition. Batches are verified and decompressed one at a time,
/// as their records are taken out.
struct FetchedRecords: Sendable {
    let partition: TopicPartition
    var topicID = TopicID.zero
    var lease = 0
    var verifiesChecksums = true
    /// The most that one batch may expand to.
    var decompressionLimit = 1 << 30
    /// After the last batch, even if that has no visible record.
    let end: LogPosition
    let size: Int

    /// Records before this offset are skipped: the first batch may begin earlier.
    private var wanted: Offset
    private var batches: RecordBatches
    private var aborted: AbortedTransactions
    private var batch: OpenBatch?
    /// The offset after `batch`.
    private var batchEnd = Offset.zero
    private var cursor: Records?
    /// A record that `next` has returned, and is to return again.
    var putBack: RawRecord?
    /// What `takeRestOfBatch` or `passRestOfBatch` has met, and `next` is to throw.
    private var failure: BatchError?

    /// Throws unless the bytes move the position forward. A leader returns the first batch whole,
    /// however large it is (KIP-74), so fetching again would return the same bytes.
    init(
        _ partition: TopicPartition, from position: LogPosition, _ bytes: Bytes,
        aborted: AbortedTransactions
    ) throws(ClientError) {
        var end = position
        var rest = RecordBatches(bytes)
        do throws(BatchError) {
            // The last one may be cut off.
            while let header = try rest.next()?.header {
                guard header.nextOffset > end.offset else { continue }
                end = LogPosition(offset: header.nextOffset, epoch: header.partitionLeaderEpoch)
            }
        } catch {
            throw Self.damage(partition, error)
        }
        if end == position, !bytes.isEmpty {
            throw .invalid(
                "the \(bytes.count) bytes fetched from partition \(partition) at offset "
                    + "\(position.offset) contain no complete batch for that offset; check the "
                    + "leader's log (apus log verify), or continue from a later offset")
        }
        self.partition = partition
        self.end = end
        self.aborted = aborted
        size = bytes.count
        wanted = position.offset
        batches = RecordBatches(bytes)
    }

    private static func damage(_ partition: TopicPartition, _ error: BatchError) -> ClientError {
        let reason = "a record batch of partition \(partition) cannot be read: \(error)"
        return error.isLibraryFailure ? .codecLibrary(reason) : .invalid(reason)
    }

    /// After `next` has thrown: lets it go on with the following batch.
    mutating func skipBatch() { (batch, cursor) = (nil, nil) }

    /// Appends the records that follow the last one of `next` in its batch, at a fraction of the cost.
    ///
    /// - Parameters:
    ///   - limit: it stops when `records` has so many.
    ///   - room: the size of each record is subtracted, and it stops when none is left.
    mutating func takeRestOfBatch(
        before end: Offset, into records: inout [RawRecord], limit: Int, room: inout Int
    ) {
        guard putBack == nil, let batch, var rest = cursor.take() else { return }
        do throws(BatchError) {
            while records.count < limit, room > 0, let place = try rest.nextPlace() {
                wanted = place.offset.advanced(by: 1)
                guard place.offset < end else {
                    putBack = RawRecord(batch: batch, place: place)
                    break
                }
                records.append(RawRecord(batch: batch, place: place))
                room -= place.size
            }
        } catch {
            failure = error
        }
        cursor = rest
    }

    /// Checks the records that follow the last one of `next` in its batch, and lets that one stand for them.
    /// Returns their number.
    mutating func passRestOfBatch(after record: inout RawRecord) -> Int {
        var count = 0
        var last = record.place.offset.rawValue
        do {
            try cursor.take()?.lend(from: 0) { offset, _, _, _, _ in
                count += 1
                last = offset
            }
        } catch {
            failure = error as? BatchError
        }
        record.furtherOffsets = last - record.place.offset.rawValue
        wanted = record.next.offset
        return count
    }

    /// As `passRestOfBatch`, but it takes the header's word for the records.
    mutating func skipRestOfBatch(after record: inout RawRecord) -> Int {
        cursor = nil
        record.furtherOffsets = batchEnd.rawValue - 1 - record.place.offset.rawValue
        wanted = batchEnd
        return Int(record.furtherOffsets)
    }

    /// The next record, in the order of offsets; nil after the last. Control records and those of
    /// aborted transactions are skipped.
    mutating func next() throws(ClientError) -> RawRecord? {
        if putBack != nil { return putBack.take() }
        do throws(BatchError) {
            if failure != nil, let failure = failure.take() { throw failure }
            while true {
                while let place = try cursor?.nextPlace() {
                    guard place.offset >= wanted, let batch else { continue }
                    wanted = place.offset.advanced(by: 1)
                    return RawRecord(batch: batch, place: place)
                }
                (batch, cursor) = (nil, nil)
                guard let next = try batches.next() else { return nil }
                if verifiesChecksums { try next.validate(from: .log) }
                guard try aborted.admits(next) else { continue }
                let records = try next.records(decompressionLimit: decompressionLimit)
                batch = OpenBatch(self, next.header, records)
                batchEnd = next.header.nextOffset
                cursor = records
            }
        } catch {
            throw Self.damage(partition, error)
        }
    }
}
