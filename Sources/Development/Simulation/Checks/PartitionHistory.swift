internal import ApusPrimitives
internal import ApusWireProtocol

/// What a record says of itself: who sent it, and as which of its records.
struct RecordMark: Hashable, Sendable, CustomStringConvertible {
    let producer: Int32
    let number: Int32

    var description: String { "\(producer)#\(number)" }

    /// As a record's value; `padding` bytes make it as long as wanted.
    func encoded(padding: Int) -> Bytes {
        var writer = ByteWriter(capacity: 8 + padding)
        writer.write(producer)
        writer.write(number)
        for index in 0..<padding { writer.write(UInt8(truncatingIfNeeded: index)) }
        return writer.finish()
    }

    init(producer: Int32, number: Int32) {
        self.producer = producer
        self.number = number
    }

    init?(_ value: Bytes?) {
        guard let value, value.count >= 8 else { return nil }
        producer = value.load(at: 0, as: Int32.self)
        number = value.load(at: 4, as: Int32.self)
    }
}

/// What a producer may expect of its records in the log.
enum DeliveryPromise: Sendable {
    /// acks=0: at most once, in whatever order connections bring them.
    case atMostOnce
    /// Retries without idempotence: each is there, repeats may follow, first appearances in order.
    case atLeastOnce
    /// Each once, in order.
    case exactlyOnce
}

/// What clients were promised of one partition, and what they saw of it.
///
/// A record that was read or acknowledged keeps its offset, which is never out of range unless it was deleted.
/// `LogLosses` has the exceptions, and defines eras. A log has a gap only after a known loss, and never at its end.
final class PartitionHistory {
    /// What was known when a question was sent: by that its answer is judged.
    struct Moment {
        let era: Int
        let start: LogStart.Moment
    }

    private struct Acknowledged {
        let era: Int
        let offset: Int
        let mark: RecordMark
    }

    let name: String
    /// `acknowledge.after.flush`: what is acknowledged survives a loss of power.
    let survivesPowerLoss: Bool
    let judge: Judge
    /// By offset, with the last era in which the record was there.
    private var seen: [Int: (mark: RecordMark, era: Int)] = [:]
    private var acknowledged: [Acknowledged] = []
    /// Since when there are known to be records up to an offset; both grow.
    private var growth: [(end: Int, time: MonotonicTime)] = []
    private(set) var losses = LogLosses()
    private var promises: [Int32: DeliveryPromise] = [:]
    /// Records that their producers have given up.
    private var failed: Set<RecordMark> = []
    /// After the last record that was acknowledged and has to be there.
    private(set) var requiredEnd: Int64 = 0
    /// It was seen to be served: a new partition that finds no room on the disk is not, until the
    /// broker tries again.
    private var isServed: Bool
    var start: LogStart
    /// Where it began when that was first told in this era.
    var startOfEra: Int64? = 0

    init(
        _ name: String, survivesPowerLoss: Bool, trimming: Trimming = .never,
        isServed: Bool = true, judge: Judge
    ) {
        start = LogStart(trimming)
        self.isServed = isServed
        self.name = name
        self.survivesPowerLoss = survivesPowerLoss
        self.judge = judge
    }

    var era: Int { losses.era }

    /// Something that was acknowledged may be gone.
    var mayHaveLost: Bool { losses.hasAny }

    var acknowledgedCount: Int { acknowledged.count }

    func expect(_ promise: DeliveryPromise, of producer: Int32) { promises[producer] = promise }

    /// A producer has given up some records, so they need not be there.
    func noteFailure(of producer: Int32, numbers: Range<Int32>) {
        failed.formUnion(numbers.map { RecordMark(producer: producer, number: $0) })
    }

    var moment: Moment { Moment(era: era, start: start.moment(in: judge.life)) }

    /// Records of a producer, `count` from `first` on, were acknowledged at `offset`.
    ///
    /// - Parameter era: the one in which they were sent. Answers may come after its end.
    func acknowledge(
        _ first: RecordMark, count: Int, at offset: Int64, era sent: Int, now: MonotonicTime
    ) {
        let end = Int(offset) + count
        if sent == era, end > growth.last?.end ?? 0 { growth.append((end, now)) }
        for index in 0..<count {
            let mark = RecordMark(producer: first.producer, number: first.number + Int32(index))
            let place = Int(offset) + index
            see(mark, at: place, era: sent)
            if !losses.mayBeLost(place, since: sent) {
                requiredEnd = max(requiredEnd, Int64(place) + 1)
            }
            acknowledged.append(Acknowledged(era: sent, offset: place, mark: mark))
        }
    }

    /// Somebody was told of its log.
    func served() { isServed = true }

    /// A client is told to try again.
    func requireRetriable(_ code: ErrorCode?, _ otherwise: @autoclosure () -> String) {
        if judge.excuse(.unservedPartition, if: !isServed && code?.isRetriable == true) { return }
        judge.requireRetriable(code, otherwise())
    }

    /// Since when there is known to be something at `offset`; nil where nothing is known.
    func knownSince(_ offset: Int64) -> MonotonicTime? {
        var (low, high) = (0, growth.count)
        while low < high {
            let middle = (low + high) / 2
            if growth[middle].end > offset { high = middle } else { low = middle + 1 }
        }
        return low < growth.count ? growth[low].time : nil
    }

    /// Somebody has read a record, or was told where it is.
    ///
    /// - Parameter era: the one in which the request was sent; nil for the present one.
    func see(_ mark: RecordMark, at offset: Int, era: Int? = nil) {
        let era = era ?? self.era
        if losses.mayBeLost(offset, since: era) { judge.note(.exposedRecord) }
        if let before = seen[offset] {
            let mayDiffer = losses.mayBeUsedAgain(offset, since: min(era, before.era))
            judge.require(
                before.mark == mark || judge.excuse(.offsetUsedAgain, if: mayDiffer),
                "\(name) offset \(offset): it was \(before.mark), now it is \(mark)")
            if before.era > era { return }
        }
        seen[offset] = (mark, era)
    }

    /// Somebody has read an empty batch.
    func see(gap: Range<Int>) {
        judge.require(
            judge.excuse(.skippedOffsets, if: losses.allowsGap),
            "\(name) skips the offsets \(gap) without a known loss")
    }

    /// What nobody had flushed may be gone.
    ///
    /// - Parameter end: nothing below it is.
    func powerLost(keeping end: Int = 0) {
        losses.notePowerCut(taking: survivesPowerLoss ? 0..<0 : end..<Int.max)
        beginEra()
    }

    /// The records from `end` on are gone, and the brokers can tell.
    func filesLost(keeping end: Int) {
        losses.noteKnownLoss(keeping: end)
        beginEra()
    }

    private func beginEra() {
        growth = []
        startOfEra = nil
        let kept = losses.keptEnd(since: era - 1)
        requiredEnd = min(requiredEnd, Int64(kept))
        if kept == .max { return }
        judge.note(.loss)
        judge.note(.exposedRecord, times: seen.keys.count { $0 >= kept })
    }

    // MARK: The audit

    /// Compares a reading of the whole log with all that was promised.
    func audit(_ log: Log) {
        auditStart(log)
        judge.require(log.gaps.last?.upperBound != log.end, "\(name) ends in a gap, at \(log.end)")
        auditAcknowledged(log)
        let lost = seen.filter { offset, found in
            offset >= log.start && log[offset] == nil
                && !judge.excuse(.lostReadRecord, if: losses.mayBeLost(offset, since: found.era))
        }
        if let first = lost.keys.min() {
            judge.accuse(
                "\(name) ends at \(log.end) and lacks offset \(first), which was read before")
        }
        auditOrder(log)
    }

    private func auditStart(_ log: Log) {
        judge.require(
            log.start <= start.limit,
            "\(name) begins at \(log.start), nobody may delete beyond \(start.limit)")
        // Of what was kept in an earlier era some may be lost.
        guard case .bySize(let bytes) = start.trimming, let before = startOfEra,
            log.start > before
        else { return }
        judge.require(
            log.byteCount >= bytes,
            "\(name) has \(log.byteCount) bytes from \(log.start) on, \(bytes) are to be kept")
    }

    /// Of what one era acknowledged everything after the start is there, or, where losses are
    /// allowed, everything up to the first that is not.
    private func auditAcknowledged(_ log: Log) {
        var firstLost: [Int: Int] = [:]
        for entry in acknowledged where entry.offset >= log.start {
            let found = log[entry.offset]
            if found == entry.mark { continue }
            if !judge.excuse(.lostRecord, if: losses.mayBeLost(entry.offset, since: entry.era)) {
                judge.accuse(
                    "\(name) lost \(entry.mark), acknowledged at offset \(entry.offset): there is "
                        + (found?.description ?? "nothing"))
                return
            }
            firstLost[entry.era] = min(firstLost[entry.era] ?? .max, entry.offset)
        }
        for entry in acknowledged {
            guard let lost = firstLost[entry.era], entry.offset > lost,
                log[entry.offset] == entry.mark
            else { continue }
            judge.accuse(
                "\(name) lost offset \(lost) and kept offset \(entry.offset), acknowledged in the "
                    + "same era")
            return
        }
    }

    private func auditOrder(_ log: Log) {
        // Where the start is not the first record's, nobody knows what was before.
        var (first, highest): ([Int32: Int32], [Int32: Int32]) = ([:], [:])
        var once: Set<RecordMark> = []
        for (offset, mark) in log.entries {
            let place = "\(name) offset \(offset)"
            let before = log.start == 0 ? -1 : mark.number - 1
            let last = highest[mark.producer] ?? before
            if first[mark.producer] == nil { first[mark.producer] = mark.number }
            let isRepeat = !once.insert(mark).inserted
            switch promises[mark.producer] {
            case nil:
                judge.accuse("\(place): \(mark) is of a producer that does not write here")
            case .atMostOnce:
                judge.require(!isRepeat, "\(place): \(mark) is there twice")
            case .atLeastOnce:
                // Its first appearance may have been deleted.
                let mayBeRepeat = log.start > 0 && mark.number < first[mark.producer] ?? 0
                judge.require(
                    isRepeat || mayBeRepeat || follows(mark, on: last, in: log),
                    "\(place): \(mark) out of order, before it \(last)")
            case .exactlyOnce:
                judge.require(!isRepeat, "\(place): \(mark) is there twice")
                judge.require(
                    follows(mark, on: last, in: log),
                    "\(place): \(mark) out of order, before it \(last)")
            }
            highest[mark.producer] = max(last, mark.number)
            if judge.violation != nil { return }
        }
    }

    /// Whether no record of the producer is missing between number `last` and `mark`.
    private func follows(_ mark: RecordMark, on last: Int32, in log: Log) -> Bool {
        if mark.number == last + 1 { return true }
        if mark.number <= last { return false }
        let missing = (last + 1..<mark.number)
            .map { RecordMark(producer: mark.producer, number: $0) }.filter { !failed.contains($0) }
        if missing.isEmpty || judge.excuse(.gapInRecords, if: mayHaveLost) { return true }
        // Where earlier ones were written once more, those between may be the first ones, deleted.
        let deleted = Set(acknowledged.filter { $0.offset < log.start }.map(\.mark))
        return deleted.isSuperset(of: missing)
    }
}
