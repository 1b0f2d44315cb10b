internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// What a consumer requires beyond the records themselves, which `RecordReading` checks.
extension SimulatedConsumer {
    /// More than an answer is under way.
    private static let wakingMilliseconds: Int64 = 4000

    /// Requires that it has read every record of the log below its position.
    func requireRecords(of whole: PartitionHistory.Log) {
        for (offset, mark) in whole.entries where offset < log.end && !delivered.contains(mark) {
            if judge.excuse(.skippedRecord, if: history.losses.mayBeUsedAgain(offset)) { continue }
            return judge.accuse(
                "\(name) has skipped \(mark) at offset \(offset) of \(history.name)")
        }
    }

    /// A fetch that waits at a single broker is answered soon after there is something to read.
    func checkWait(
        since sent: MonotonicTime, _ asked: Range<Int>, _ moments: [PartitionHistory.Moment]
    ) {
        let mayBeLate = settings.minBytes > 1 || link.isSlow || judge.hasBrokerGone(since: sent)
        for index in asked where histories[index].era == moments[index].era {
            let (history, position) = (histories[index], readings[index].position)
            guard let known = history.knownSince(position) else { continue }
            let waited = link.loop.now.milliseconds(since: max(known, sent))
            let sinceHandOver = link.loop.now.milliseconds(
                since: max(known, judge.endOfLateWakeups))
            judge.require(
                waited <= Self.wakingMilliseconds || judge.excuse(.lateWakeUp, if: mayBeLate)
                    || judge.excuse(.slowHandOver, if: sinceHandOver <= Self.wakingMilliseconds),
                "\(name): a long poll sleeps on for \(waited) ms, though \(history.name) has "
                    + "records at \(position)")
        }
    }

    /// Looks at few of the responses, because each look reads the whole log.
    func checkDisk(of leader: SimulatedNode, _ response: FetchResponse) {
        guard settings.checksDisks,
            case .bytes(let bytes)? = response.responses.first?.partitions.first?.records,
            let last = StoredLog.Batch.all(in: bytes).last, random.chance(4 + answerCount / 8)
        else { return }
        let has = { [history] in StoredLog(of: history.name, on: $0).batches.contains(last) }
        // A reassignment may have deleted the replica since.
        judge.require(
            has(leader.content.after(.nothing)) || !has(leader.content),
            "\(name) reads \(last.text) of \(history.name) before node \(leader.id) has synced them"
        )
    }

    /// Checks the offsets that a response tells of the log. In a cluster, the next leader may know less.
    func checkBounds(
        _ data: FetchResponse.PartitionData, of index: Int, at moment: PartitionHistory.Moment
    ) {
        let (reading, history, mark) = (readings[index], histories[index], data.highWatermark)
        let (place, asked) = ("\(name): \(history.name)", reading.position)
        judge.require(
            data.lastStableOffset <= mark,
            "\(place): last stable offset \(data.lastStableOffset), high watermark \(mark)")
        guard link.isSingle else { return }
        judge.require(
            reading.era != history.era || mark >= reading.highWatermark,
            "\(place): the high watermark goes back from \(reading.highWatermark) to \(mark)")
        judge.require(
            (data.records?.count ?? 0) > 0 || asked >= mark,
            "\(place): the high watermark is \(mark), but nothing is to be read at \(asked)")
        // Older versions do not tell the start.
        if settings.version < 5 { return }
        let start = data.logStartOffset
        history.told(name, start: start, asked: moment)
        judge.require(
            start <= asked && start <= mark,
            "\(place) begins at \(start), though offset \(asked) is in range and the high watermark "
                + "is \(mark)")
    }
}
