import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusClient

@Suite("The records of a fetch, as a consumer may see them")
struct FetchedRecordsTests {
    private let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))

    private func batch(
        at offset: Int64, _ values: [String], producer: Int64? = nil
    ) throws -> Bytes {
        var builder = RecordBatchBuilder(
            baseOffset: Offset(offset),
            producer: producer.map {
                .init(id: ProducerID($0), epoch: ProducerEpoch(0), baseSequence: 0)
            } ?? .none,
            isTransactional: producer != nil)
        for value in values {
            builder.append(timestamp: Timestamp(1), key: nil, value: Bytes(value))
        }
        return try builder.build()
    }

    /// The marker that ends a transaction.
    private func marker(at offset: Int64, producer: Int64, isCommit: Bool) throws -> Bytes {
        var builder = RecordBatchBuilder(
            baseOffset: Offset(offset),
            producer: .init(
                id: ProducerID(producer), epoch: ProducerEpoch(0), baseSequence: -1),
            isTransactional: true, isControl: true)
        builder.append(
            timestamp: Timestamp(1), key: Bytes([0, 0, 0, isCommit ? 1 : 0]),
            value: Bytes([0, 0, 0, 0, 0, 0]))
        return try builder.build()
    }

    private func joined(_ parts: [Bytes]) -> Bytes {
        var writer = ByteWriter()
        for part in parts { writer.write(raw: part) }
        return writer.finish()
    }

    private func read(
        _ bytes: Bytes, from position: Int64 = 0,
        aborted: [(producer: ProducerID, first: Offset)] = []
    ) throws -> (values: [String], next: Offset) {
        var records = try FetchedRecords(
            partition, from: LogPosition(offset: Offset(position)), bytes,
            aborted: AbortedTransactions(aborted))
        var values: [String] = []
        while let record = try records.next() { values.append(record.rawValue?.string ?? "") }
        return (values, records.end.offset)
    }

    @Test("records before the position, and a last batch that was cut off, are left out")
    func edges() throws {
        let whole = joined([try batch(at: 5, ["5", "6", "7"]), try batch(at: 8, ["8"])])
        let all = try read(whole, from: 6)
        #expect(all.values == ["6", "7", "8"] && all.next == Offset(9))
        let cut = try read(whole.slice(0..<whole.count - 1), from: 6)
        #expect(cut.values == ["6", "7"] && cut.next == Offset(8))
        let first = try batch(at: 5, ["5", "6", "7"])
        for size in [1, first.count - 1] {
            // Asked for again it would be cut off again.
            #expect(throws: ClientError.self) { try read(first.slice(0..<size), from: 6) }
        }
        #expect(throws: ClientError.self) { try read(first, from: 8) }
        let none = try read(.empty, from: 6)
        #expect(none.values.isEmpty && none.next == Offset(6))
    }

    @Test("the rest of a batch is taken at once, up to an end, a limit or damage")
    func restOfBatch() throws {
        let damaged = try batch(at: 9, ["9", "10", "11"])
        // The last record's value now seems longer than the record.
        damaged.overwrite(UInt8(0x7e), at: damaged.count - 4)
        let bytes = joined([try batch(at: 5, ["5", "6", "7", "8"]), damaged])
        for takesWhole in [false, true] {
            var fetched = try FetchedRecords(
                partition, from: LogPosition(offset: Offset(5)), bytes,
                aborted: AbortedTransactions([]))
            fetched.verifiesChecksums = false
            func take(before end: Int64 = .max, limit: Int = .max) throws -> Range<Int64> {
                var records = [try #require(try fetched.next())]
                var room = Int.max
                if takesWhole {
                    _ = fetched.passRestOfBatch(after: &records[0])
                } else {
                    fetched.takeRestOfBatch(
                        before: Offset(end), into: &records, limit: limit, room: &room)
                }
                return records[0].place.offset
                    .rawValue..<records[records.count - 1].next.offset.rawValue
            }
            let runs =
                takesWhole ? [try take()] : [try take(limit: 2), try take(before: 8), try take()]
            #expect(runs == (takesWhole ? [5..<9] : [5..<7, 7..<8, 8..<9]))
            let beforeDamage = try take()
            #expect(beforeDamage == 9..<11)
            #expect(throws: ClientError.self) { try fetched.next() }
        }
    }

    @Test("aborted records and markers are passed over; the next transaction is not")
    func aborted() throws {
        let bytes = joined([
            try batch(at: 0, ["open a", "a"], producer: 1), try batch(at: 2, ["plain"]),
            try batch(at: 3, ["b"], producer: 2), try marker(at: 4, producer: 1, isCommit: false),
            try batch(at: 5, ["later a"], producer: 1),
            try marker(at: 6, producer: 2, isCommit: true),
            try marker(at: 7, producer: 1, isCommit: true),
        ])
        let committed = try read(bytes, aborted: [(ProducerID(1), Offset(0))])
        #expect(committed.values == ["plain", "b", "later a"])
        #expect(committed.next == Offset(8))
        let all = try read(bytes)
        #expect(all.values == ["open a", "a", "plain", "b", "later a"])
    }

    @Test("rule 14: aborted transactions are sorted, whatever order the broker lists them in")
    func unsorted() throws {
        let bytes = joined([
            try batch(at: 0, ["a"], producer: 1), try marker(at: 1, producer: 1, isCommit: false),
            try batch(at: 2, ["plain"]), try batch(at: 3, ["b"], producer: 2),
            try marker(at: 4, producer: 2, isCommit: false),
        ])
        let aborted = [(ProducerID(2), Offset(3)), (ProducerID(1), Offset(0))]
        #expect(try read(bytes, aborted: aborted).values == ["plain"])
    }

    @Test("rule 14: an abort marker without data hides nothing")
    func emptyTransaction() throws {
        let bytes = joined([
            try marker(at: 0, producer: 1, isCommit: false), try batch(at: 1, ["a"], producer: 1),
            try marker(at: 2, producer: 1, isCommit: true),
        ])
        #expect(try read(bytes).values == ["a"])
        #expect(try read(bytes, aborted: [(ProducerID(1), Offset(0))]).values == ["a"])
    }

    @Test("rule 14: the position advances over control batches and gaps of compaction")
    func gaps() throws {
        let bytes = joined([
            try batch(at: 10, ["a"]), try marker(at: 20, producer: 1, isCommit: true),
        ])
        let all = try read(bytes, from: 3)
        #expect(all.values == ["a"] && all.next == Offset(21))
        let none = try read(bytes, from: 11)
        #expect(none.values.isEmpty && none.next == Offset(21))
    }

    @Test("rule 21: a batch that expands beyond the limit is an error")
    func bomb() throws {
        var builder = RecordBatchBuilder(compression: .gzip)
        builder.append(
            timestamp: Timestamp(1), key: nil, value: Bytes([UInt8](repeating: 0, count: 5000)))
        var records = try FetchedRecords(
            partition, from: LogPosition(offset: .zero), try builder.build(),
            aborted: AbortedTransactions([]))
        records.decompressionLimit = 1000
        #expect(throws: ClientError.self) { try records.next() }
    }

    @Test("a batch with a flipped bit is an error, not a record")
    func damage() throws {
        var bytes = try batch(at: 0, ["value"]).array
        bytes[bytes.count - 2] ^= 1
        #expect(throws: ClientError.self) { try read(Bytes(bytes)) }
    }
}
