internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// What a member tells a leader about a record, by the protocol's numbers.
enum AcknowledgeType: Int8, Sendable {
    case gap, accept, release, reject, renew
}

/// What one ShareFetch has acquired in one partition.
///
/// Invariant: each acquired offset is in `records` or in `absent`, and only once.
struct AcquiredRecords {
    /// In the order of their offsets, with their delivery counts.
    private(set) var records: [RawRecord] = []
    /// Offsets without a record. They are gaps if the log has none there: a control record, or one
    /// that compaction has removed. They are released if one may be there that could not be read.
    private(set) var absent: [(offsets: ClosedRange<Int64>, type: AcknowledgeType)] = []
    /// Why records could not be read. A missing codec takes precedence over damage.
    private(set) var damage: ClientError?

    private var source: FetchedRecords?
    /// The next record of the source, and whether a batch right before it was skipped.
    private var ahead: (record: RawRecord?, followsDamage: Bool) = (nil, false)

    init(
        _ part: ShareFetchResponse.PartitionData, of partition: TopicPartition, topicID: TopicID,
        _ settings: ConsumerSettings
    ) {
        let ranges = part.acquiredRecords.sorted { $0.firstOffset < $1.firstOffset }
        guard let start = ranges.first?.firstOffset else { return }
        var bytes = Bytes.empty
        if case .bytes(let fetched)? = part.records { bytes = fetched }
        do throws(ClientError) {
            source = try FetchedRecords(
                partition, from: LogPosition(offset: Offset(max(start, 0))),
                bytes, aborted: AbortedTransactions([]))
            source?.topicID = topicID
            source?.verifiesChecksums = settings.verifiesChecksums
            source?.decompressionLimit = settings.maxDecompressedBytes
        } catch {
            damage = error
        }
        readNext()
        var next: Int64 = 0
        for range in ranges {
            let (first, last) = (max(range.firstOffset, next), min(range.lastOffset, .max - 1))
            if first > last { continue }
            take(first...last, deliveryCount: range.deliveryCount)
            next = last + 1
        }
    }

    private mutating func readNext() {
        ahead = (nil, false)
        while true {
            do throws(ClientError) {
                ahead.record = try source?.next()
                return
            } catch {
                if damage?.isLibraryFailure != true { damage = error }
                ahead.followsDamage = true
                source?.skipBatch()
            }
        }
    }

    private mutating func take(_ offsets: ClosedRange<Int64>, deliveryCount: Int16) {
        var next = offsets.lowerBound
        var counted: (original: OpenBatch, copy: OpenBatch)?
        while let record = ahead.record, record.place.offset.rawValue <= offsets.upperBound {
            let offset = record.place.offset.rawValue
            if offset >= next {
                if offset > next { noteAbsent(next...offset - 1) }
                let batch =
                    counted.flatMap { $0.original === record.batch ? $0.copy : nil }
                    ?? OpenBatch(record.batch, deliveryCount: deliveryCount)
                counted = (record.batch, batch)
                records.append(RawRecord(batch: batch, place: record.place))
                next = offset + 1
            }
            readNext()
        }
        if next <= offsets.upperBound { noteAbsent(next...offsets.upperBound) }
    }

    /// The response says nothing about offsets after its last batch.
    private mutating func noteAbsent(_ offsets: ClosedRange<Int64>) {
        let (first, last) = (offsets.lowerBound, offsets.upperBound)
        let end = ahead.followsDamage ? first : max(source?.end.offset.rawValue ?? first, first)
        if first < end { absent.append((first...min(last, end - 1), .gap)) }
        if end <= last { absent.append((end...last, .release)) }
    }
}
