internal import ApusPrimitives
internal import ApusRecordFormat

/// Reads what a fetch brought of a partition, from where its reader is, and tells the history.
struct RecordReading {
    let name: String
    let history: PartitionHistory
    let judge: Judge
    let highWatermark: Int64
    /// The one in which the fetch was sent; nil for the present one.
    var era: Int?

    /// Returns what there is from `position` on. The first batch holds `position` and may begin before it; every
    /// other begins where the one before ends. An empty batch moves the reader past it.
    func read(_ records: Payload?, from position: Int64) -> PartitionHistory.Log {
        var log = PartitionHistory.Log(start: Int(position))
        guard case .bytes(let bytes)? = records else { return log }
        var batches = RecordBatches(bytes)
        do throws(BatchError) {
            while let batch = try batches.next() {
                guard try add(batch, to: &log) else { break }
            }
        } catch {
            judge.accuse("\(name): records of \(history.name) from \(position) on: \(error)")
        }
        return log
    }

    /// Returns whether the reading goes on.
    private func add(
        _ batch: RecordBatch, to log: inout PartitionHistory.Log
    ) throws(BatchError) -> Bool {
        try batch.validate(from: .log)
        checkPlace(of: batch.header, readTo: Int64(log.end), from: Int64(log.start))
        log.byteCount += batch.bytes.count
        var cursor = try batch.records(decompressionLimit: 1 << 20)
        let records = try cursor.rest()
        if records.isEmpty { return skip(batch.header, in: &log) }
        for record in records where record.offset.rawValue >= log.start {
            let offset = Int(record.offset.rawValue)
            guard isNext(offset..<offset + 1, in: log) else { return false }
            guard let mark = RecordMark(record.value) else {
                judge.accuse("\(name): \(history.name) offset \(offset) is nobody's record")
                return false
            }
            history.see(mark, at: offset, era: era)
            log.records.append(mark)
        }
        return true
    }

    private func skip(_ batch: RecordBatchHeader, in log: inout PartitionHistory.Log) -> Bool {
        let gap = (Int(batch.baseOffset.rawValue)..<Int(batch.nextOffset.rawValue))
            .clamped(to: log.start..<Int.max)
        guard isNext(gap, in: log) else { return false }
        history.see(gap: gap)
        log.gaps.append(gap)
        return true
    }

    private func isNext(_ offsets: Range<Int>, in log: PartitionHistory.Log) -> Bool {
        let (first, last) = (offsets.lowerBound, offsets.upperBound - 1)
        judge.require(
            first == log.end, "\(name): \(history.name) has a gap from \(log.end) to \(first)")
        judge.require(
            last < highWatermark,
            "\(name): \(history.name) gives offset \(last), high watermark \(highWatermark)")
        return first == log.end
    }

    private func checkPlace(of batch: RecordBatchHeader, readTo next: Int64, from position: Int64) {
        let base = batch.baseOffset.rawValue
        let last = base + Int64(batch.lastOffsetDelta)
        judge.require(
            last >= next,
            "\(name): \(history.name) gives a batch up to \(last), awaited is offset \(next)")
        judge.require(
            next == position || base >= next,
            "\(name): \(history.name) gives a batch from \(base) on after one up to \(next - 1)")
    }
}
