package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
package import ApusRecordFormat
package import ApusWireProtocol

/// Why the metadata log cannot be used, or does not take some records. The process does not start, or
/// stops, on any of these that has no `refusal`.
package enum MetadataLogError: Error, Sendable, CustomStringConvertible {
    case log(LogError)
    case read(LogReadError)
    case batch(BatchError, at: Offset)
    case control(String, at: Offset)
    case record(MetadataDecodeError)
    case replay(MetadataReplayError)
    case compression(CompressionError)
    case quorumState(path: String, reason: String)
    case epochsExhausted(path: String)
    /// Records that have to stand in one batch and do not fit one.
    case changeTooLarge(bytes: Int)
    /// The log's first records are gone, and no snapshot says what was in them.
    case beginningLost(path: String, start: Offset)
    /// The log's last records are gone: a snapshot has more.
    case endLost(path: String, end: Offset, SnapshotID)
    case snapshots(FileError)
    /// A snapshot may be sound, but its codec is missing.
    case snapshotNeedsCodec(SnapshotError)
    /// Who votes first cannot be read, and the log does not say it yet.
    case votersLost(SnapshotError)
    /// The log has records, but neither it nor the settings say who votes.
    case votersUnknown(path: String)
    /// The file that says how a new cluster begins.
    case bootstrap(SnapshotError)

    /// What the request is told whose records the log did not take, where the log is as it was
    /// before and goes on; nil where it is lost.
    package var refusal: Refusal? {
        switch self {
        case .log(.io(let error)) where error.isShortage:
            Refusal(.kafkaStorageError, "\(self)")
        case .changeTooLarge: Refusal(.policyViolation, "\(self)")
        default: nil
        }
    }

    var isShortage: Bool {
        if case .log(.io(let error)) = self { error.isShortage } else { false }
    }

    package var description: String {
        switch self {
        case .log(let error): "metadata log: \(error)"
        case .read(let error): "metadata log: \(error)"
        case .batch(let error, let offset): "metadata log, batch after offset \(offset): \(error)"
        case .control(let error, let offset): "metadata log, control batch at \(offset): \(error)"
        case .record(let error): "\(error)"
        case .replay(let error): "\(error)"
        case .compression(let error): "metadata log: \(error)"
        case .snapshotNeedsCodec(let error): "metadata snapshot \(error)"
        case .quorumState(let path, let reason):
            "\(path) cannot be read (\(reason)), and this node's votes are in it: restore the file, "
                + "or remove it. Then the node starts without a vote. In a static quorum it gets one by "
                + "catching up, and otherwise from 'apus quorum remove' and 'apus quorum add'"
        case .epochsExhausted(let path):
            "\(path): no leader epoch is left after \(Int32.max)"
        case .changeTooLarge(let bytes):
            "the change takes \(bytes) bytes in the metadata log, and a batch there has at most "
                + "\(MetadataLogCodec.batchLimit): ask for less in one request"
        case .beginningLost(let path, let start):
            "the metadata log \(path) begins at offset \(start), and no snapshot beside it that can be "
                + "read holds what came before"
        case .endLost(let path, let end, let snapshot):
            "the metadata log \(path) ends at offset \(end), and it had more: its snapshot \(snapshot) does"
        case .snapshots(let error): "snapshots of the metadata: \(error)"
        case .votersLost(let error): "the voters of the metadata quorum are lost: \(error)"
        case .votersUnknown(let path):
            "the metadata log \(path) names no voters (kraft.version 0), and controller.quorum.voters is not set. "
                + "To form a new cluster, use an empty log.dirs. To grow a single node into a cluster, "
                + "start it once with a controller listener and no other node in "
                + "controller.quorum.bootstrap.servers, then add the others"
        case .bootstrap(let error): "\(error)"
        }
    }
}

extension LogError {
    fileprivate var isNoSpace: Bool {
        if case .io(let error) = self { error.isNoSpace } else { false }
    }
}

/// How much of the log was replayed.
package struct ReplayedExtent: Sendable {
    package var bytes = 0
    /// The time of the last batch.
    package var lastAppended = Timestamp.none

    package init() {
    }
}

/// When the metadata log begins a new segment.
package struct MetadataSegments: Sendable {
    package let bytes: Int
    package let milliseconds: Int64

    package init(bytes: Int, milliseconds: Int64) {
        self.bytes = bytes
        self.milliseconds = milliseconds
    }
}

/// `__cluster_metadata-0` on this node's disk, the truth about the cluster as Kafka's metadata
/// records, and `quorum-state` beside it.
///
/// `QuorumDriver` says which calls come from which thread. Appending does not wait for the disk.
package struct MetadataLog: Sendable {
    package static let partition = TopicPartition.metadataLog

    /// Nothing is deleted from it by age or size but what a snapshot has: see `SnapshotSchedule`.
    package static var configuration: LogConfiguration {
        var configuration = LogConfiguration()
        configuration.cleanup = []
        configuration.maxMessageBytes = MetadataLogCodec.batchLimit
        return configuration
    }

    package let log: Log
    /// Where its files are.
    package let directory: String
    package let clusterID: String
    /// The node, and the id of the log directory.
    package let replica: QuorumReplica
    package let world: World

    /// How much is read at once; a larger batch is read alone.
    private static let readBytes = 1 << 20
    /// What a compressed batch may expand to. Apus does not compress these; Kafka may.
    private static let contentLimit = 64 << 20

    /// The log in a directory of this node; makes it where there is none.
    package static func open(
        in directory: LogDirectory, clusterID: String, replica: QuorumReplica,
        _ segments: MetadataSegments, world: World
    ) throws(MetadataLogError) -> MetadataLog {
        var configuration = configuration
        configuration.segmentBytes = segments.bytes
        configuration.segmentMilliseconds = segments.milliseconds
        do throws(LogError) {
            let isNew = directory.log(partition) == nil
            let log =
                isNew
                ? try directory.createLog(
                    partition, topicID: .clusterMetadata, configuration: configuration)
                : try directory.adoptLog(
                    partition, topicID: .clusterMetadata, configuration: configuration)
            return MetadataLog(
                log: log, directory: "\(directory.path)/\(partition)", clusterID: clusterID,
                replica: replica, world: world)
        } catch {
            throw .log(error)
        }
    }
}

// MARK: Reading

extension MetadataLog {
    /// Appends all batches from `start` on to what is known of the log. Returns whether a controller
    /// wrote any of them.
    package func survey(from start: Offset, into found: inout QuorumLog) throws(MetadataLogError)
        -> Bool
    {
        var hasRecords = false
        let end = try reading { () throws(LogReadError) in try endOffset }
        var batches = LogBatches(of: log, in: start..<max(start, end), pieceBytes: Self.readBytes)
        while let batch = try reading({ () throws(LogReadError) in try batches.nextBatch() }) {
            let header = batch.header
            let controls: [ControlRecord]
            do {
                controls = try batch.controlRecords()
            } catch {
                throw .control("\(error)", at: header.baseOffset)
            }
            found.append(
                recordCount: Int32(clamping: header.nextOffset.distance(from: header.baseOffset)),
                epoch: header.partitionLeaderEpoch, controls: controls)
            if header.baseOffset == .zero { found.history = header.maxTimestamp }
            hasRecords = hasRecords || !header.attributes.isControl
        }
        return hasRecords
    }

    private var endOffset: Offset {
        get throws(LogReadError) {
            do throws(LogError) { return try log.logEndOffset } catch { throw .log(error) }
        }
    }

    /// Gives the metadata records of a range to `replay`, batch by batch, and adds to `extent`.
    package func replay(
        _ range: Range<Offset>, into replay: inout MetadataReplay, _ extent: inout ReplayedExtent
    ) throws(MetadataLogError) {
        var batches = LogBatches(of: log, in: range, pieceBytes: Self.readBytes)
        while let batch = try reading({ () throws(LogReadError) in try batches.nextBatch() }) {
            extent.bytes += batch.header.sizeInBytes
            extent.lastAppended = batch.header.maxTimestamp
            if batch.header.attributes.isControl { continue }
            let records = try decode(batch)
            do throws(MetadataReplayError) {
                try replay.replay(
                    records, at: batch.header.baseOffset, epoch: batch.header.partitionLeaderEpoch)
            } catch {
                throw .replay(error)
            }
        }
    }

    private func reading<Result>(
        _ read: () throws(LogReadError) -> Result
    ) throws(MetadataLogError) -> Result {
        do throws(LogReadError) { return try read() } catch { throw .read(error) }
    }

    private func decode(_ batch: RecordBatch) throws(MetadataLogError) -> [MetadataRecord] {
        var opened: [Record]
        do throws(BatchError) {
            var records = try batch.records(decompressionLimit: Self.contentLimit)
            opened = try records.rest()
        } catch {
            throw .batch(error, at: batch.header.baseOffset)
        }
        do throws(MetadataDecodeError) {
            return try opened.map { (record) throws(MetadataDecodeError) in
                try MetadataLogCodec.decode(record.value, at: record.offset)
            }
        } catch {
            throw .record(error)
        }
    }
}

// MARK: Writing

extension MetadataLog {
    package var reserve: MetadataReserve {
        MetadataReserve(directory: directory, files: world.files)
    }

    /// Appends batches of the leader as they are.
    package func copy(_ batches: Bytes) throws(MetadataLogError) {
        try write { () throws(LogError) in
            // An attempt that met a full disk may have appended the first ones.
            let end = try log.logEndOffset
            var (cursor, start) = (RecordBatches(batches), 0)
            while let batch = try? cursor.next(), batch.header.nextOffset <= end {
                start = cursor.position
            }
            try log.appendAsFollower(batches.slice(start..<batches.count))
        }
    }

    private func write(_ body: () throws(LogError) -> Void) throws(MetadataLogError) {
        do throws(LogError) { try reserve.spend(on: body, if: \.isNoSpace) } catch {
            throw .log(error)
        }
    }

    /// Appends the quorum's own records as one batch.
    package func append(
        _ controls: [ControlRecord], epoch: LeaderEpoch, timestamp: Timestamp? = nil
    ) throws(MetadataLogError) {
        let now = timestamp ?? world.clock.wall()
        var builder = RecordBatchBuilder(leaderEpoch: epoch, isControl: true)
        for control in controls { builder.append(control, timestamp: now) }
        try append(builder, epoch: epoch)
    }

    /// Appends records as one batch, all or none.
    package func append(
        _ batch: MetadataLogCodec.Batch, epoch: LeaderEpoch
    ) throws(MetadataLogError) {
        guard batch.size <= MetadataLogCodec.batchLimit else {
            throw .changeTooLarge(bytes: batch.size)
        }
        let now = world.clock.wall()
        var builder = RecordBatchBuilder(leaderEpoch: epoch)
        for value in batch.values { builder.append(timestamp: now, key: nil, value: value) }
        try append(builder, epoch: epoch)
    }

    private func append(
        _ builder: consuming RecordBatchBuilder, epoch: LeaderEpoch
    ) throws(MetadataLogError) {
        let bytes: Bytes
        do throws(CompressionError) {
            bytes = try builder.build()
        } catch {
            throw .compression(error)
        }
        try write { () throws(LogError) in
            try log.append(bytes, leaderEpoch: epoch, now: world.clock.wall(), flushDuty: .caller)
        }
    }
}

// MARK: Without opening it

extension MetadataLog {
    /// Whether a log in this directory has records. Opening one makes an empty file.
    package static func hasRecords(
        in directory: String, _ files: any FileSystem
    ) throws(FileError) -> Bool {
        guard try files.attributes(directory) != nil else { return false }
        for name in try files.list(directory) where name.hasSuffix(".log") {
            if try files.attributes("\(directory)/\(name)")?.size ?? 0 > 0 { return true }
        }
        return false
    }
}

// MARK: The election's file

extension MetadataLog {
    package static let electionFile = "quorum-state"
    private static let electionLimit = 64 << 10
    /// How far the file's epoch may be ahead of the log's. Each start that ends before its first
    /// record is on disk adds one or two.
    private static let largestLead: Int64 = 1 << 20

    private var electionPath: String { "\(directory)/\(Self.electionFile)" }

    /// What `quorum-state` says; nil where there is none.
    ///
    /// A damaged file is passed over with a warning where this node is the only voter: whatever was
    /// committed is in this log, under an epoch that the log knows. A voter among others must not
    /// forget for whom it voted.
    package func election(among voters: VoterSet) throws(MetadataLogError) -> ElectionState? {
        let latest: LeaderEpoch?
        do throws(LogError) { latest = try log.latestEpoch } catch { throw .log(error) }
        let last = latest ?? .zero
        let isOnlyVoter = voters.isOnly(replica)
        let reason: String
        do {
            guard try world.files.attributes(electionPath) != nil else {
                // A static voter has no directory id to give up, so it catches up instead.
                let hasSeat = voters.voter(for: replica).map { $0.directoryID != .zero } ?? false
                if latest == nil || isOnlyVoter || !hasSeat { return nil }
                throw MetadataLogError.quorumState(path: electionPath, reason: "it is missing")
            }
            let content = try world.files.readAll(electionPath, limit: Self.electionLimit)
            let state = try ElectionState(text: content.text ?? "")
            if state.epoch.rawValue == Int32.max {
                throw MetadataLogError.epochsExhausted(path: electionPath)
            }
            if Int64(state.epoch.rawValue) <= Int64(last.rawValue) + Self.largestLead {
                return state
            }
            // An observer learns the epoch of a forced quorum before it has any record of it.
            if !voters.contains(replica),
                ForcedQuorum.elections(before: state.epoch) <= Self.largestLead
            {
                return state
            }
            reason = "leader epoch \(state.epoch), while the log's latest is \(last)"
        } catch let error as MetadataLogError {
            throw error
        } catch {
            reason = "\(error)"
        }
        guard isOnlyVoter else { throw .quorumState(path: electionPath, reason: reason) }
        world.log(
            .warn,
            "\(electionPath) is damaged (\(reason)): it is rebuilt from the metadata log, whose "
                + "latest leader epoch is \(last)")
        return nil
    }

    /// Replaces `quorum-state`. It is on disk when this returns. Blocks.
    package func persist(_ state: ElectionState) throws(FileError) {
        try reserve.spend(
            on: { () throws(FileError) in
                try Self.persist(
                    state, of: replica, clusterID: clusterID, in: directory, world.files)
            }, if: \.isNoSpace)
    }

    /// - Parameter directory: that of the log.
    package static func persist(
        _ state: ElectionState, of replica: QuorumReplica, clusterID: String, in directory: String,
        _ files: any FileSystem
    ) throws(FileError) {
        // Kafka's form, with whose it is in front: it helps where meta.properties is damaged.
        let cluster = ElectionState.canHold(clusterID) ? #""clusterId":"\#(clusterID)","# : ""
        let text =
            #"{\#(cluster)"replica":"\#(replica.id)/\#(replica.directoryID)","#
            + state.text.dropFirst()
        try files.replaceDurably(
            "\(directory)/\(electionFile)", with: Bytes(text), directory: directory)
    }

    /// The cluster's id as the election's file in a log directory has it; nil where it does not say.
    package static func clusterID(besideLogIn directory: String, _ files: any FileSystem) -> String?
    {
        electionText(in: directory, files).flatMap { ElectionState.clusterID(in: $0) }
    }

    /// The log directory's id as that file has it, if the file is this node's. A voter that lost its id
    /// would lose its vote.
    package static func directoryID(
        besideLogIn directory: String, of node: BrokerID, _ files: any FileSystem
    ) -> UUID128? {
        let replica = electionText(in: directory, files).flatMap { ElectionState.replica(in: $0) }
        return replica?.id == node ? replica?.directoryID : nil
    }

    /// What the election's file in a log directory says; nil if it is missing or damaged.
    package static func election(
        besideLogIn directory: String, _ files: any FileSystem
    ) -> ElectionState? {
        electionText(in: directory, files).flatMap { try? ElectionState(text: $0) }
    }

    private static func electionText(in directory: String, _ files: any FileSystem) -> String? {
        let path = "\(directory)/\(partition)/\(electionFile)"
        return (try? files.readAll(path, limit: electionLimit))?.text
    }
}
