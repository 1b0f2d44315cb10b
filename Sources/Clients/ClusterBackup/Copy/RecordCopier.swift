internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Copies committed batches from a cluster into a backup's files, one fetch in memory at a time.
///
/// Invariant: `backup` lists exactly what was written, also after a throw.
///
/// It drops records that the same topic no longer has, and those that it is going to copy again.
/// Records that the cluster has lost make it throw, unless `acceptsLoss` is set.
struct RecordCopier {
    private static let partitionsPerFetch = 500

    /// The manifest that the run is going to commit.
    var backup: ClusterBackup
    private(set) var writtenFiles: Set<UInt32> = []
    private(set) var copiedBytes = 0
    /// The partitions of which the backup had records that the cluster has lost.
    private(set) var lostPartitions: Set<TopicPartition> = []

    private let directory: ClusterBackupDirectory
    private let session: BackupSession
    /// How long to wait for an open transaction, in milliseconds.
    private let transactionWait: Int64
    /// Whether lost records make it copy the partition again. Otherwise they make it throw.
    private let acceptsLoss: Bool
    /// The partitions that `expectLogs` is going to forget.
    private var outdated: Set<TopicPartition> = []
    /// The partitions whose `lastBatch` is from an earlier run, and has not been found again yet.
    private var unconfirmed: Set<TopicPartition>
    /// The partitions in which compaction has removed records after some that were copied earlier.
    private var overtaken: Set<TopicPartition> = []
    /// The number of stored records, of the partitions whose files are all from this run.
    private var recordCounts: [TopicPartition: Int] = [:]
    /// Is shown every batch while the end of the backup is copied.
    private var cut: TransactionCut?
    private var cluster: Cluster { session.cluster }

    /// What became of one partition in one fetch.
    private enum Step {
        case advanced
        /// An open transaction begins at the partition's position.
        case blocked
        case stalled(ClientError?)
    }

    init(
        _ backup: ClusterBackup, _ directory: ClusterBackupDirectory, transactionWait: Int64,
        acceptsLoss: Bool = false, _ session: BackupSession
    ) {
        self.acceptsLoss = acceptsLoss
        self.backup = backup
        self.directory = directory
        self.transactionWait = transactionWait
        self.session = session
        unconfirmed = Set(backup.partitions.keys)
    }

    /// The partition is copied from its start again. Its files stay until the run commits.
    mutating func forgetRecords(of partition: TopicPartition) {
        backup.partitions[partition] = nil
        unconfirmed.remove(partition)
        outdated.remove(partition)
    }

    /// Like `forgetRecords`, but only after the records have been compared with the cluster's log.
    mutating func copyAgain(_ partition: TopicPartition) { outdated.insert(partition) }

    /// The topics in which a tombstone may have expired after its key's value was copied.
    func topicsThatMayLackTombstones(at now: Timestamp) -> [String] {
        backup.topics.filter {
            $0.mayLackTombstones(at: now) && $0.partitions.contains(where: overtaken.contains)
        }.map(\.name)
    }

    /// Reads the partitions of those topics again, and clears each that still has all of the stored records.
    /// Compaction removes a key's value before its tombstone, so no stored key has been deleted there.
    mutating func recountOvertaken(at now: Timestamp) async {
        for partition in backup.topics.filter({ $0.mayLackTombstones(at: now) }).flatMap(
            \.partitions)
        where overtaken.contains(partition) {
            guard let stored = recordCounts[partition] else { continue }
            if (try? await countRecords(of: partition)) == stored { overtaken.remove(partition) }
        }
    }

    /// The committed records that the cluster has at the offsets of the backup.
    private func countRecords(of partition: TopicPartition) async throws -> Int {
        var read = BatchRead(
            partition, from: backup[partition].start, to: backup[partition].end,
            readsCommitted: true, cluster)
        var count = 0
        while let batch = try await read.next() { count += Int(batch.header.recordCount) }
        return count
    }

    /// Compares the logs with what the backup has of them. Drops the records before their starts, and
    /// those that are to be copied again.
    mutating func expectLogs(
        from starts: [TopicPartition: Offset], to ends: [TopicPartition: Offset]
    ) async throws {
        for (partition, end) in ends where end < backup[partition].end {
            try handleLoss(in: partition)
        }
        for (partition, start) in starts { backup[partition].advanceStart(to: start) }
        // This fetches only the last batch of each, which shows whether the log is still the same.
        try await copy(to: Dictionary(outdated.map { ($0, backup[$0].end) }) { $1 })
        for partition in outdated {
            forgetRecords(of: partition)
            backup[partition].advanceStart(to: starts[partition] ?? .zero)
        }
    }

    /// Throws, or forgets the partition's records if the loss is accepted.
    mutating func handleLoss(in partition: TopicPartition) throws {
        guard acceptsLoss else {
            throw BackupFailure.loss(
                "the backup has records of \(partition) that the cluster has lost", directory.path)
        }
        lostPartitions.insert(partition)
        forgetRecords(of: partition)
    }

    /// Copies up to the last of the samples, and returns what is known of the transactions on the way.
    mutating func copy(through samples: LogSamples) async throws -> TransactionCut {
        cut = TransactionCut(samples)
        defer { cut = nil }
        try await copy(to: samples.ends.compactMapValues(\.last))
        return cut ?? TransactionCut(samples)
    }

    mutating func copy(to ends: [TopicPartition: Offset]) async throws {
        let topics = Dictionary(backup.topics.map { ($0.name, $0) }) { $1 }
        var pending = ends.keys.sorted()
        var leaders: [TopicPartition: BrokerID] = [:]
        var (progressAt, deadline) = (cluster.clock.monotonic(), cluster.deadline)
        var hasNotedWait = false
        while true {
            pending.removeAll { position(of: $0) >= ends[$0] ?? .zero }
            guard let first = pending.first else { return }
            if leaders.isEmpty { leaders = try await findLeaders() }
            var (hasAdvanced, blocked, failure) = (false, TopicPartition?.none, ClientError?.none)
            for share in Dictionary(grouping: pending, by: { leaders[$0] }).values {
                let asked = share.prefix(Self.partitionsPerFetch).map {
                    Cluster.FetchPosition(
                        partition: $0, topicID: topics[$0.topic]?.id ?? .zero,
                        offset: position(of: $0))
                }
                let fetched = try await cluster.fetch(asked)
                for partition in asked.map(\.partition) {
                    guard let data = fetched[partition], let end = ends[partition] else { continue }
                    switch try await take(data, of: partition, upTo: end) {
                    case .advanced: hasAdvanced = true
                    case .blocked: blocked = blocked ?? partition
                    case .stalled(let error): failure = error ?? failure
                    }
                }
            }
            if failure != nil { leaders = [:] }
            let now = cluster.clock.monotonic()
            if hasAdvanced || blocked != nil { deadline = cluster.deadline }
            if hasAdvanced {
                progressAt = now
                continue
            }
            guard now < deadline else {
                throw failure ?? .invalid("the leader of \(first) sends no records")
            }
            if let blocked {
                try wait(for: blocked, now.milliseconds(since: progressAt), &hasNotedWait)
            }
            await cluster.pause(milliseconds: 20)
        }
    }

    private func wait(for partition: TopicPartition, _ waited: Int64, _ hasNoted: inout Bool) throws
    {
        let what = "an open transaction in \(partition) at offset \(position(of: partition))"
        guard waited < transactionWait else {
            throw BackupFailure(
                "\(what) did not end in time; raise --transaction-wait, or see apus transaction list"
            )
        }
        if waited >= 5000, !hasNoted {
            session.note("waiting for \(what)")
            hasNoted = true
        }
    }

    private func position(of partition: TopicPartition) -> Offset {
        let stored = backup[partition]
        return unconfirmed.contains(partition) ? stored.lastBatch?.offset ?? stored.end : stored.end
    }

    private func findLeaders() async throws -> [TopicPartition: BrokerID] {
        let pairs = try await cluster.describe(topics: nil).topics.flatMap {
            zip($0.partitionIDs, $0.partitions.map(\.leader))
        }
        return Dictionary(pairs) { $1 }.compactMapValues { $0 }
    }

    private mutating func take(
        _ data: FetchResponse.PartitionData, of partition: TopicPartition, upTo end: Offset
    ) async throws -> Step {
        guard let error = ClientError.refusal(data.errorCode, of: "partition \(partition)") else {
            do {
                return try store(data, of: partition, upTo: end)
            } catch let error as BatchError {
                throw BackupFailure.unreadable(
                    "partition \(partition) after offset \(position(of: partition))", error)
            }
        }
        switch error.code {
        case .unknownTopicId?, .inconsistentTopicId?:
            throw ClientError.missing(.topic(partition.topic))
        case .offsetOutOfRange?:
            let start =
                try await cluster.offsets(of: [partition], at: .earliest)[partition] ?? .zero
            guard start > position(of: partition) else { return .stalled(error) }
            try expectNoGap(in: partition)
            backup[partition].advanceStart(to: start)
            return .advanced
        case let code? where code.isRetriable: return .stalled(error)
        default: throw error
        }
    }

    /// Near the cut, a record may have been removed because of a later one that the backup leaves out.
    private func expectNoGap(in partition: TopicPartition) throws {
        guard cut != nil else { return }
        throw BackupRun.Interference(
            reason: "compaction or retention keeps removing the newest records of \(partition)")
    }

    private mutating func store(
        _ data: FetchResponse.PartitionData, of partition: TopicPartition, upTo end: Offset
    ) throws -> Step {
        let before = position(of: partition)
        var (next, last) = (backup[partition].end, backup[partition].lastBatch)
        var aborted = data.aborted
        var (batches, kept) = (data.batches, [RecordBatch]())
        while let batch = try batches.next() {
            let header = batch.header
            try batch.validate(from: .log)
            let isCommitted = try aborted.admits(batch)
            if header.nextOffset <= before { continue }
            let identity = ClusterBackup.BatchIdentity(
                offset: header.baseOffset, checksum: header.crc)
            if unconfirmed.remove(partition) != nil, let last {
                if identity == last { continue }
                // Compaction rewrites batches. Otherwise the log was truncated, and has grown again.
                if !header.mayBeCompacted(from: last, endingBy: next) {
                    try handleLoss(in: partition)
                }
                forgetRecords(of: partition)
                return .advanced
            }
            if next >= end { break }
            if header.baseOffset > next || header.recordCount <= header.lastOffsetDelta {
                try expectNoGap(in: partition)
                if !backup[partition].files.isEmpty { overtaken.insert(partition) }
            }
            guard header.baseOffset < end else {
                next = end
                break
            }
            if isCommitted || header.attributes.isControl { try cut?.add(batch, of: partition) }
            if isCommitted, header.recordCount > 0 { kept.append(batch) }
            (next, last) = (header.nextOffset, identity)
        }
        if !kept.isEmpty {
            if backup[partition].files.isEmpty { recordCounts[partition] = 0 }
            writtenFiles.insert(try directory.append(kept, to: partition, in: &backup))
            recordCounts[partition]? += kept.reduce(0) { $0 + Int($1.header.recordCount) }
            copiedBytes += kept.reduce(0) { $0 + $1.bytes.count }
        }
        backup[partition].end = next
        backup[partition].lastBatch = last
        if position(of: partition) > before { return .advanced }
        let isBlocked =
            data.lastStableOffset <= before.rawValue && data.highWatermark > before.rawValue
        return isBlocked ? .blocked : .stalled(nil)
    }
}

extension RecordBatchHeader {
    /// Whether compaction can explain that a fetch for `original` returns this batch. It removes
    /// batches and records and sets delete horizons, but never changes where a batch begins or ends.
    fileprivate func mayBeCompacted(
        from original: ClusterBackup.BatchIdentity, endingBy end: Offset
    ) -> Bool {
        guard baseOffset == original.offset else { return baseOffset > original.offset }
        return nextOffset <= end && (recordCount <= lastOffsetDelta || deleteHorizon != nil)
    }
}
