internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Writes batches of very different sizes to the share group's topic, and in some runs deletes its older records.
/// It retries nothing: the audit reads from the logs what was written.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ShareProducer: SideClient, @unchecked Sendable {
    private let ledger: ShareLedger
    private var nextNumber: Int32 = 0
    private var isFinishing = false
    private(set) var isFinished = false

    init(_ ledger: ShareLedger, in scene: ClusterScene, seed: UInt64) {
        self.ledger = ledger
        super.init("producer", pace: 20...300, in: scene, seed: seed)
    }

    func finish() { isFinishing = true }

    override func step() {
        isFinished = isFinishing
        if isFinished { return }
        let index = Int32(random.below(ledger.rules.partitions))
        let leader = partition(ShareRules.topic, index)?.leader.rawValue ?? -1
        // The largest batches are wider than the window.
        let count = 1 + random.below(random.chance(25) ? 150 : [3, 20][random.below(2)])
        let batch = self.batch(of: count)
        var request = ProduceRequest(batch, to: ShareRules.topic, partitions: index..<index + 1)
        request.timeoutMs = 1000
        link.ask(leader, request, version: 12) { [self] result in
            let response = try? result.get().responses.first?.partitionResponses.first
            guard succeeded(response?.errorCode, "Produce"), let response else {
                return stepLater()
            }
            progress += 1
            guard ledger.rules.deletesRecords, random.chance(12) else { return stepLater() }
            let end = response.baseOffset + Int64(count)
            delete(
                index, below: max(end - Int64(random.below([1, 60][random.below(2)])), 0),
                at: leader)
        }
    }

    /// No record of it has a due time, or some, or all.
    private func batch(of count: Int) -> Bytes {
        let (now, longest) = (scene.agenda.clock.wall(), ledger.rules.longestWait)
        let dueThirds = longest == 0 ? 0 : random.below(4)
        var builder = RecordBatchBuilder()
        for _ in 0..<count {
            var headers: [RecordHeader] = []
            if dueThirds > 0, random.below(3) < dueThirds {
                let due = now.rawValue - 100 + Int64(random.below(longest))
                headers = [RecordHeader(QueueHeaders.due, Bytes("\(due)"))]
            }
            let value = RecordMark(producer: 0, number: nextNumber).encoded(padding: 0)
            builder.append(timestamp: now, key: nil, value: value, headers: headers)
            nextNumber += 1
        }
        return builder.buildUncompressed()
    }

    private func delete(_ index: Int32, below offset: Int64, at leader: Int32) {
        let history = ledger.histories[Int(index)]
        history.deletedBelow = max(history.deletedBelow, offset)
        scene.trace?(.info, "deleting up to \(history.name(offset))")
        var part = DeleteRecordsRequest.DeleteRecordsPartition()
        (part.partitionIndex, part.offset) = (index, offset)
        var entry = DeleteRecordsRequest.DeleteRecordsTopic()
        (entry.name, entry.partitions) = (ShareRules.topic, [part])
        var request = DeleteRecordsRequest()
        (request.topics, request.timeoutMs) = ([entry], 1000)
        link.ask(leader, request, version: 2) { [self] _ in stepLater() }
    }
}
