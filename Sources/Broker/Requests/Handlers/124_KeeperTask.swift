internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// KeeperTask, version 0: what the keeper and a restore need of a partition's leader. Kafka's requests
/// for the same work need rights on groups and topics, which a node may lack.
///
/// - Reading offsets gives the groups of one partition of `__consumer_offsets`, a page at a time.
/// - Restoring offsets leaves those alone that the group has committed meanwhile.
/// - Aborting ends the open transactions of the lost cluster's producers, which no coordinator knows.
/// - Describing logs gives where each ends, and can identify one of its batches.
struct KeeperTaskHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    /// A page ends with the group that brings it to this many offsets.
    private static let pageOffsets = 10_000

    typealias Answer = @Sendable (KeeperTaskResponse) -> Void

    let view: CurrentView
    let coordinators: Coordinators

    static func isMetered(_: KeeperTaskRequest, version _: Int16) -> Bool { false }

    func handle(_ request: KeeperTaskRequest, _ call: Call<KeeperTaskResponse>) {
        perform(request) { call.answer($0) }
    }

    /// Calls `answer` once, from any thread.
    func perform(_ request: KeeperTaskRequest, _ answer: @escaping Answer) {
        switch KeeperTask(rawValue: request.task) {
        case .readOffsets?: readOffsets(request, answer)
        case .restoreOffsets?: restoreOffsets(request, answer)
        case .abortTransactions?: abortTransactions(request, answer)
        case .describeLogs?: answer(.with { $0.logs = request.logs.map(describe) })
        case nil: answer(.error(.invalidRequest))
        }
    }

    private func describe(_ wanted: KeeperTaskRequest.WantedLog) -> KeeperTaskResponse.DescribedLog
    {
        var result = KeeperTaskResponse.DescribedLog()
        result.errorCode = ErrorCode.notLeaderOrFollower.rawValue
        let cluster = view.now
        guard let name = cluster.image.topic(wanted.topicId)?.name,
            let partition = try? cluster.partition(name, wanted.partition)
        else { return result }
        let generation = partition.generation
        // A log that has yet to install its archive has no high watermark.
        guard partition.highWatermark(leadingIn: generation) != nil,
            let log = partition.log(leadingIn: generation)
        else { return result }
        do throws(LogError) {
            // In this order, so that the end includes the marker of every transaction that has ended.
            let open = try log.producerStates.map(\.transactionStart).filter { $0 != .none }.min()
            let end = try log.logEndOffset
            (result.stableOffset, result.endOffset) = ((open ?? end).rawValue, end.rawValue)
            let offset = Offset(wanted.offset)
            if try offset >= log.logStartOffset, offset < end {
                try log.read(from: offset, maxBytes: 1, minOneBatch: true).forEachHeader {
                    result.fingerprint = $0.fingerprint
                    return false
                }
            }
            result.errorCode = ErrorCode.noError.rawValue
        } catch {
            result.errorCode = Refusal(error).code.rawValue
        }
        return result
    }

    private func readOffsets(_ request: KeeperTaskRequest, _ answer: @escaping Answer) {
        guard let shard = coordinators.groups.driver(ofPartition: PartitionIndex(request.partition))
        else { return answer(.error(.notCoordinator)) }
        shard.overview { overview in
            guard let overview else { return answer(.error(.coordinatorLoadInProgress)) }
            let image = view.now.image
            var (response, count) = (KeeperTaskResponse(), 0)
            for id in overview.groupsWithOffsets(after: request.group) {
                response.hasMore = count >= Self.pageOffsets
                if response.hasMore { break }
                var group = KeeperTaskResponse.Group()
                group.id = id
                group.offsets = overview.positions(of: id).messages { kept, position in
                    kept.topicId = image.topicIDs[position.partition.topic] ?? .zero
                    kept.partition = position.partition.partition.rawValue
                    (kept.offset, kept.metadata) = (position.committed.rawValue, position.metadata)
                }
                count += 1 + group.offsets.count
                response.groups.append(group)
            }
            answer(response)
        }
    }

    private func restoreOffsets(_ request: KeeperTaskRequest, _ answer: @escaping Answer) {
        guard let group = request.group else { return answer(.error(.invalidGroupId)) }
        let image = view.now.image
        var offsets: [AdoptedOffset] = []
        for one in request.offsets {
            guard let topic = image.topic(one.topicId) else {
                return answer(.error(.unknownTopicId))
            }
            let partition = TopicPartition(
                topic: topic.name, partition: PartitionIndex(one.partition))
            offsets.append(
                AdoptedOffset(
                    Offset(one.offset), in: partition, of: topic.id, at: Timestamp(0),
                    metadata: one.metadata))
        }
        coordinators.groups.submit(group, version: 0, client: ShardClient(id: "", host: "")) {
            [offsets] in
            $0.adopt(offsets, for: group, $1)
        } answer: { (result: Result<OffsetCommitResponse, Refusal>) in
            switch result {
            case .failure(let refusal): answer(.error(refusal.code))
            case .success(let response):
                answer(.with { $0.errorCode = response.topics[0].partitions[0].errorCode })
            }
        }
    }

    private func abortTransactions(_ request: KeeperTaskRequest, _ answer: @escaping Answer) {
        do throws(Refusal) {
            let partition = try view.now.partition(request.topic, request.partition)
            let open = try partition.producers().filter {
                $0.transactionStart != .none && $0.id.rawValue < request.producerIdLimit
            }
            let codes = Gathered<[ErrorCode]>(open.count) {
                answer(.error($0.joined().first { $0 != .noError } ?? .noError))
            }
            for (index, producer) in open.enumerated() {
                let marker = AppendedMarker(
                    writer: TransactionalWriter(id: producer.id, epoch: producer.epoch),
                    isCommit: false, raisesEpoch: false,
                    coordinatorEpoch: max(producer.coordinatorEpoch, 0))
                coordinators.markerWriter.write(marker, to: [partition.id]) {
                    codes.put($0, at: index)
                }
            }
        } catch {
            answer(.error(error.code))
        }
    }
}
