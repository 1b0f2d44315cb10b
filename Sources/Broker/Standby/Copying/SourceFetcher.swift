internal import ApusClient
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Copies the partitions that one broker of the source leads. It fetches as a consumer, in a follower's session.
///
/// Each request names the source's leader epoch, so any election there has the partition compared again before it gets a record.
actor SourceFetcher {
    struct Copy: Sendable {
        enum Stage: Sendable {
            /// - Parameter refused: the offset that the source has found to be out of range.
            case unchecked(refused: Offset?)
            /// The leader epochs agree, and the source has to show this batch again.
            case comparing(RecordBatchHeader)
            /// The source's log begins after the end of this one, perhaps within a batch.
            case starting(Offset)
            case copying
        }

        let partition: Partition
        let generation: ReplicaGeneration
        let isJoining: Bool
        let sourceID: TopicID
        var sourceEpoch = LeaderEpoch.none
        var stage = Stage.unchecked(refused: nil)
        /// Of the log.
        var end = Offset.zero

        /// nil while it is not fetched.
        var fetchOffset: Offset? {
            switch stage {
            case .unchecked: nil
            case .comparing: end.advanced(by: -1)
            case .starting(let start): start
            case .copying: end
            }
        }

        func report(_ change: (inout CopyReport) -> Void) {
            partition.report(in: generation, change)
        }
    }

    /// At a round trip of 100 ms, this is enough for 100 MB/s.
    private static let responseBytes: Int32 = 10 << 20
    private static let waitMilliseconds: Int32 = 250

    let broker: BrokerID
    private let source: Source
    var copies: [TopicPartition: Copy] = [:]
    var unchecked: Set<TopicPartition> = []
    var session = LeaderSession(partitionBytes: responseBytes)
    /// The names of the source's topic ids.
    private var names: [TopicID: String] = [:]
    private var isRunning = false

    init(of broker: BrokerID, in source: Source) {
        self.broker = broker
        self.source = source
    }

    /// Drops the partitions that are not due, and returns those that are and that it does not have.
    func keep(_ due: [TopicPartition: Copy]) -> [TopicPartition: Copy] {
        var rest = due
        for (id, copy) in copies.sorted(by: { $0.key < $1.key }) {
            if due[id]?.partition === copy.partition, due[id]?.generation == copy.generation,
                due[id]?.isJoining == copy.isJoining
            {
                rest[id] = nil
            } else {
                drop(id)
            }
        }
        return rest
    }

    /// Returns whether the caller has to start `run`.
    func add(_ new: [Copy]) -> Bool {
        for copy in new {
            copies[copy.partition.id] = copy
            names[copy.sourceID] = copy.partition.id.topic
            unchecked.insert(copy.partition.id)
        }
        return !exchange(&isRunning, with: true)
    }

    /// Ends when no partition is left.
    func run() async {
        while !copies.isEmpty {
            do {
                let cluster = try await source.cluster()
                if !unchecked.isEmpty { try await check(in: cluster) }
                try await fetch(from: cluster)
            } catch {
                for id in copies.keys.sorted() { drop(id, because: sentence(error)) }
                session.reset()
            }
        }
        (names, isRunning) = ([:], false)
    }

    func drop(_ id: TopicPartition, because problem: String? = nil) {
        let copy = copies.removeValue(forKey: id)
        if let problem { copy?.report { $0.problem = problem } }
        unchecked.remove(id)
        session.note(id)
    }

    func call<Request: RequestMessage>(_ request: Request, in cluster: Cluster) async throws
        -> Request.Response
    {
        try await cluster.call(request, at: broker, for: ObjectIdentifier(self))
    }

    private func fetch(from cluster: Cluster) async throws {
        let copies = copies
        let next = session.nextRequest(all: copies.keys) { id in
            guard let copy = copies[id], let offset = copy.fetchOffset else { return nil }
            return .consuming(copy.sourceID, in: copy.sourceEpoch, from: offset)
        }
        guard var request = next?.request else { return }
        (request.minBytes, request.maxBytes) = (1, Self.responseBytes)
        request.maxWaitMs = request.sessionEpoch == 0 ? 0 : Self.waitMilliseconds
        let response = try await call(request, in: cluster)
        guard response.errorCode == 0 else {
            if request.sessionEpoch <= 0 { throw Self.refusal(response.errorCode) }
            // The source has forgotten the session.
            return session.reset()
        }
        session.answered(request, with: response)
        for topic in response.responses {
            let name = topic.topic.isEmpty ? names[topic.topicId] ?? "" : topic.topic
            for data in topic.partitions {
                let id = TopicPartition(topic: name, partition: PartitionIndex(data.partitionIndex))
                // One that was dropped or given again meanwhile has no fetch offset.
                guard let copy = self.copies[id], let offset = copy.fetchOffset,
                    offset == copies[id]?.fetchOffset
                else { continue }
                do { try await handle(data, for: copy, from: offset) } catch {
                    drop(id, because: sentence(error))
                }
            }
        }
    }

    private func handle(_ data: FetchResponse.PartitionData, for known: Copy, from offset: Offset)
        async throws
    {
        var copy = known
        let id = copy.partition.id
        session.note(id)
        if data.errorCode == ErrorCode.offsetOutOfRange.rawValue {
            copies[id]?.stage = .unchecked(refused: offset)
            unchecked.insert(id)
            return
        }
        guard data.errorCode == 0 else { throw Self.refusal(data.errorCode) }
        copy.report { ($0.sourceEnd, $0.problem) = (Offset(data.highWatermark), "") }
        guard case .bytes(var records)? = data.records ?? .bytes(.empty) else { return }
        var batches = RecordBatches(records)
        let first = try batches.next()?.header
        switch copy.stage {
        case .unchecked: break
        case .copying:
            if let first, first.baseOffset < copy.end {
                return giveUp(copy, cuttingAt: first.baseOffset)
            }
        case .comparing(let ours):
            guard let first else { return }
            guard LogComparison.matches(ours, first) else { return giveUp(copy, cuttingAt: .zero) }
            if first.baseOffset < copy.end {
                records = records.slice(batches.position..<records.count)
            }
            verify(&copy)
        case .starting(let start):
            if first == nil, data.highWatermark > start.rawValue { return }
            let base = min(first?.baseOffset ?? start, start)
            if base > copy.end {
                copy.report { $0.wantedStart = base }
                return drop(id)
            }
            if base < copy.end { return giveUp(copy, cuttingAt: .zero) }
            verify(&copy)
        }
        let end = try copy.partition.appendCopy(records, in: copy.generation, at: copy.end)
        let mustFlush = end == copy.end && first?.baseOffset ?? .none >= copy.end
        copy.end = end
        copies[id] = copy
        guard mustFlush else { return }
        let flushed = Promise<Refusal?>()
        copy.partition.whenFlushed { flushed.finish(.success($0)) }
        if let refusal = try await flushed.value { throw refusal }
    }

    func verify(_ copy: inout Copy) {
        copy.stage = .copying
        copy.report { [epoch = copy.sourceEpoch] in $0.sourceEpoch = epoch }
    }

    /// The keeper decides whether the log is cut or kept.
    func giveUp(_ copy: Copy, cuttingAt cut: Offset) {
        copy.report { ($0.wantedCut, $0.problem) = (cut, "") }
        drop(copy.partition.id)
    }

    static func refusal(_ code: Int16) -> Obstacle {
        Obstacle("the source refuses it: \(ErrorCode(rawValue: code) ?? .unknownServerError)")
    }
}
