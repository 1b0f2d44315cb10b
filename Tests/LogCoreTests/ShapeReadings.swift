import ApusLogShapes
import ApusPrimitives
import ApusRecordFormat
import Testing

@testable import ApusLogEngine
@testable import LogCore

/// Reads a partition in every way, and compares each with the model.
struct ShapeReadings {
    let partition: LogPartition
    let model: PartitionModel
    /// The same partition for a second reader; nil where there is none.
    let second: ReadOnlyPartition?
    /// Which seed and stage this is.
    let label: String

    private struct Enough: Error {}

    /// Records an issue unless `read` returns `expected`.
    private func expect<Value: Equatable>(
        _ way: @autoclosure () -> String, _ expected: Value, _ read: () throws -> Value
    ) {
        let found = Result { try read() }
        if (try? found.get()) == expected { return }
        Issue.record(
            "\(label), partition \(model.index), \(way()): \(brief(found)), not \(brief(expected))")
    }

    private func brief(_ value: Any) -> String {
        if case .success(let records)? = value as? Result<[LogRecord], any Error> {
            return brief(records)
        }
        let text = (value as? [LogRecord]).map { "\($0.map(\.offset))" } ?? "\(value)"
        return String(text.prefix(200))
    }

    private func first(_ count: Int, _ next: () throws -> LogRecord?) throws -> [LogRecord] {
        var records: [LogRecord] = []
        while records.count < count, let record = try next() { records.append(record) }
        return records
    }

    // MARK: The whole partition

    func checkWhole() {
        let all = Array(model.records())
        expect("bounds", model.start...model.end) {
            try partition.startOffset...partition.endOffset
        }
        expect("latest", model.stableEnd) { try partition.offset(of: .latest) }
        var forwards = partition.reader()
        expect("reader", all) { try first(.max) { try forwards.next() } }
        var backwards = partition.reverseReader()
        expect("reverseReader", all) { try first(.max) { try backwards.next() }.reversed() }
        expect("forEachRecord", all.map(\.offset)) { try lent(.max, from: .earliest) }
        if var reader = second?.reader() {
            expect("second reader", all) { try first(.max) { try reader.next() } }
        }
        for key in LogShape.keys.map({ RecordBytes($0) }) {
            let history = all.filter { $0.key == key }
            expect("history of \(key)", history) { try partition.history(forKey: key).records }
            expect("newest of \(key)", Array(history.suffix(1))) {
                try partition.newestRecord(forKey: key).map { [$0] } ?? []
            }
        }
    }

    func checkStreams() async throws {
        let all = Array(model.records())
        let forwards = try await partition.records().gather()
        expect("records", all) { forwards }
        let followed = try await partition.follow(from: .earliest).gather(all.count)
        expect("follow", all) { followed }
        let backwards = try await partition.reversedRecords().gather()
        expect("reversedRecords", all) { backwards.reversed() }
        guard let others = try await second?.records().gather() else { return }
        expect("second reader's records", all) { others }
    }

    // MARK: From one offset

    func check(from offset: Int64) {
        let next = Array(model.records(from: offset).prefix(2))
        let position = ReadPosition.offset(offset)
        expect("read from \(offset)", next) { try partition.read(from: position, maxRecords: 2) }
        expect("one batch from \(offset)", Array(next.prefix(1))) {
            try partition.read(from: position, maxRecords: 1, maxBytes: 1)
        }
        var reader = partition.reader(from: position)
        expect("reader from \(offset)", next) { try first(2) { try reader.next() } }
        // The slices and aborted transactions that a broker answers a Fetch with.
        expect("fetch from \(offset)", model.records(from: offset).map(\.offset)) {
            try partition.core.log
                .committedRecords(from: Offset(offset), maxBytes: offset % 2 == 0 ? 1 : 700)
                .map(\.offset.rawValue)
        }
        expect("forEachRecord from \(offset)", next.map(\.offset)) { try lent(2, from: position) }
        expect("before \(offset)", Array(model.records(before: offset).suffix(2))) {
            try partition.lastRecords(2, before: offset).reversed()
        }
        let key = next.last?.key ?? "ann"
        let keyed = model.records(from: offset).first { $0.key == key }
        expect("history of \(key) from \(offset)", keyed.map { [$0] } ?? []) {
            try partition.history(forKey: key, from: offset, maxRecords: 1).records
        }
        if var reader = second?.reader(from: position) {
            expect("second reader from \(offset)", next) { try first(2) { try reader.next() } }
        }
        if let record = next.first { check(fromTime: record.timestamp) }
    }

    private func check(fromTime time: Int64) {
        let next = model.records().first { $0.timestamp >= time }.map { [$0] } ?? []
        expect("read from time \(time)", next) {
            try partition.read(from: .time(time), maxRecords: 1)
        }
        if var reader = second?.reader(from: .time(time)) {
            expect("second reader from time \(time)", next) { try first(1) { try reader.next() } }
        }
    }

    /// Compares what a cursor that was left at `offset` gets, and its lag.
    func check(_ cursor: Cursor, leftAt offset: Int64) async throws {
        let next = Array(model.records(from: offset).prefix(1))
        let lag = try? await cursor.lag(in: partition)
        let position = max(offset, model.start)
        expect("lag at \(offset)", next.isEmpty ? 0 : model.end - position) { lag ?? -1 }
        let isLost = model.hasLostRecords(from: offset)
        // `follow` would wait at the end.
        guard isLost || !next.isEmpty else { return }
        do {
            let found = try await partition.follow(cursor).gather(1)
            expect("cursor at \(offset) has lost records", isLost) { false }
            expect("cursor at \(offset)", next) { found }
        } catch LogStoreError.offsetOutOfRange {
            expect("cursor at \(offset) has lost records", isLost) { true }
        }
    }

    private func lent(_ count: Int, from position: ReadPosition) throws -> [Int64] {
        var offsets: [Int64] = []
        do {
            try partition.forEachRecord(from: position) { record, _, _, _ in
                offsets.append(record.offset)
                if offsets.count == count { throw Enough() }
            }
        } catch is Enough {}
        return offsets
    }
}
