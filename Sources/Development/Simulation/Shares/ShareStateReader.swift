internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A consumer of one partition of `__share_group_state`. It skips what was pruned before it got there.
///
/// `@unchecked Sendable`: see `SideClient`.
final class ShareStateReader: SideClient, @unchecked Sendable {
    private let index: Int
    private let ledger: ShareLedger
    private var position: Int64 = 0
    /// Counts how often it has started over.
    private var era = 0

    init(partition index: Int, _ ledger: ShareLedger, in scene: ClusterScene, seed: UInt64) {
        (self.index, self.ledger) = (index, ledger)
        super.init("state-\(index)", pace: 100...400, in: scene, seed: seed)
    }

    /// A power cut may have taken records that it has read.
    func startOver() {
        era += 1
        position = 0
    }

    override func step() {
        guard let leader = partition(ShareRules.stateTopic, Int32(index))?.leader.rawValue
        else { return stepLater() }
        var request = CommittedRecords.request(ShareRules.stateTopic, index, from: position)
        request.topics[0].partitions[0].partitionMaxBytes = 1 << 20
        link.ask(leader, request, version: 11) { [self, era] result in
            guard era == self.era, let data = try? result.get().partition else {
                return stepLater()
            }
            if data.errorCode == ErrorCode.offsetOutOfRange.rawValue { return skip(at: leader) }
            if succeeded(data.errorCode, "Fetch"), case .bytes(let bytes)? = data.records {
                do { try replay(bytes) } catch { scene.judge.accuse("\(name): \(error)") }
            }
            stepLater()
        }
    }

    private func skip(at leader: Int32) {
        var part = ListOffsetsRequest.ListOffsetsPartition()
        (part.partitionIndex, part.timestamp) = (Int32(index), -2)
        var entry = ListOffsetsRequest.ListOffsetsTopic()
        (entry.name, entry.partitions) = (ShareRules.stateTopic, [part])
        var request = ListOffsetsRequest()
        (request.replicaId, request.topics) = (-1, [entry])
        link.ask(leader, request, version: 7) { [self, era] result in
            let found = try? result.get().topics.first?.partitions.first
            if era == self.era { position = max(position, found?.offset ?? 0) }
            step()
        }
    }

    private func replay(_ bytes: Bytes) throws {
        for record in try LoggedRecord.all(in: bytes) where record.offset >= position {
            position = record.offset + 1
            var key = ByteReader(record.key ?? .empty)
            switch try ShareRecord(recordType: try key.readInt16(), key: &key, value: record.value)
            {
            case .shareSnapshot(let key, _)? where key.groupId == JobRounds.group: break
            case .shareUpdate(let key, _)? where key.groupId == JobRounds.group: break
            case .shareSnapshot(let key, let value?)?:
                ledger.stored[Int(key.partition)].replay(value)
                scene.trace?(.debug, "stored for partition \(key.partition): \(value)")
            case .shareUpdate(let key, let value?)?:
                ledger.stored[Int(key.partition)].replay(value)
                scene.trace?(.debug, "stored for partition \(key.partition): \(value)")
            default: scene.judge.accuse("\(name): offset \(record.offset) is not a state")
            }
        }
        // The last batch may be empty.
        position = max(position, StoredLog.Batch.all(in: bytes).last?.end ?? 0)
    }
}
