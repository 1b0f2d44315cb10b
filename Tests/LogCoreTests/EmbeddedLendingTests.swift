import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Records that are lent")
struct EmbeddedLendingTests {
    private let directory: TemporaryDirectory
    private let store: LogStore

    init() throws {
        directory = try TemporaryDirectory()
        store = try LogStore.open(directory.path + "/store")
    }

    private func lent(_ topic: Topic, from position: ReadPosition = .earliest) throws -> [LogRecord]
    {
        var records: [LogRecord] = []
        try topic.forEachRecord(from: position) { record, key, value, headers in
            var copies: [LogHeader] = []
            LogHeader.forEach(in: headers) { name, value in
                copies.append(
                    LogHeader("\(RecordBytes(copying: name))", RecordBytes(copying: value)))
            }
            records.append(
                LogRecord(
                    partition: record.partition, offset: record.offset, timestamp: record.timestamp,
                    key: RecordBytes(copying: key), value: RecordBytes(copying: value),
                    headers: copies))
        }
        return records
    }

    @Test(
        "they are what a reader gets, from the middle of a batch and beyond the buffer's size",
        arguments: [false, true])
    func likeReader(isCompressed: Bool) throws {
        var settings = TopicSettings()
        if isCompressed { settings.compression = .zstd }
        let topic = try store.createTopic("t", partitions: 2, settings: settings)
        var expected: [LogRecord] = []
        for partition in try [0, 1].map(topic.partition(_:)) {
            let headers = [LogHeader("a", "1"), LogHeader("", nil)]
            try partition.append([
                NewRecord("skipped"), NewRecord(nil, key: "k", headers: headers), NewRecord(""),
            ])
            for size in [200_000, 100_000, 300_000] {
                try partition.append(
                    RecordBytes([UInt8](repeating: UInt8(size % 251), count: size)))
            }
            try store.transaction { try $0.append("committed", to: partition) }
            var reader = partition.reader(from: .offset(1))
            while let record = try reader.next() { expected.append(record) }
        }
        #expect(expected.count == 12)
        let found = try lent(topic, from: .offset(1))
        #expect(found.sorted { $0.partition < $1.partition } == expected)
        #expect(isCompressed || found != expected, "partitions take turns")
    }

    @Test("the visitor may append, which it does not see, and throw, which ends the reading")
    func visitor() throws {
        let topic = try store.createTopic("t")
        try topic.append("first")
        try topic.forEachRecord { _, _, _, _ in try topic.append("second") }
        #expect(try topic.values == ["first", "second"])
        #expect(throws: CancellationError.self) {
            try topic.forEachRecord { _, _, _, _ in throw CancellationError() }
        }
        try store.close()
        #expect(storeError { _ = try lent(topic) } == .closed)
    }

    @Test("a damaged batch is not lent")
    func damage() throws {
        let topic = try store.createTopic("t")
        try topic.append("a value")
        directory.expectDamage()
        let file = try PosixFileSystem().open(
            directory.path + "/store/t-0/00000000000000000000.log", .readWrite)
        try file.write(Bytes("!"), at: try file.size() - 3)
        let error = storeError { _ = try lent(topic) }
        if case .damaged? = error { return }
        Issue.record("thrown: \(String(describing: error))")
    }
}
