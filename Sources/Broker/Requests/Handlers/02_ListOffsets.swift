internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// ListOffsets, versions 0 to 11.
///
/// - A time of -1 asks for the end (the high watermark; with `isolation_level` 1 the last stable
///   offset), -2 for the log start, -3 for the record with the largest timestamp (KIP-734).
/// - Of a tiered topic, -4 asks for the first offset on the disk, -5 for the last archived one (KIP-1005), and
///   -6 for the next one to be archived (KIP-1023). Searches go on in the archive (`ArchiveSearches`).
/// - Any other time gives the first record at or after it. A record that the client may not read yet
///   counts as none. For a time a batch is read and opened, so a background thread does it; the connection's
///   next request waits for that.
/// - Brokers with a replica are told the end of the log. Clients hear OFFSET_NOT_AVAILABLE while a new leader does not
///   know what was committed (KIP-207).
/// - With a `replica_id` of -2 every replica responds, as in Kafka. One that does not lead reports its log end
///   with the epoch of its last record, which elections compare (`LogEndQuery`). A tagged field says whether a power
///   cut can have taken confirmed records from it.
///   With its start it names the offsets that it has lost, so that a refill knows where to copy from.
/// - A tagged field asks for the gaps of the log on the disk (`OffsetGap`), which lags and counts leave out.
/// - A partition that is named again is passed over; Kafka answers INVALID_REQUEST for it.
/// - Version 0 (KIP-896 dropped it in Kafka 4, old clients still send it) gives a list of one
///   offset.
struct ListOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...11

    let view: CurrentView
    let storage: Storage
    let background: any BackgroundWork

    func handle(_ request: ListOffsetsRequest, _ call: Call<ListOffsetsResponse>) {
        let readsBatches = request.topics.contains { topic in
            topic.partitions.contains { $0.timestamp >= 0 || $0.timestamp == -3 }
        }
        // A replica that nobody has used since the start opens its log first.
        let opensLogs = request.replicaId == ListOffsetsRequest.debuggingReplicaID
        if !readsBatches, !opensLogs, !request.wantsOffsetGaps, let found = find(request) {
            return call.answer(found.response)
        }
        call.connection.loop.enter { [self] in
            let isTaken = call.connection.carryOut(
                call.slot, with: request, in: background, .requests
            ) { [self] request, interest in
                guard let (response, searches) = find(request, for: interest) else { return }
                if searches.isEmpty { return call.answer(response) }
                call.connection.loop.execute {
                    ArchiveSearches(searches, completing: response, to: request, call).start()
                }
            }
            if !isTaken { call.close("the background queue is too full for ListOffsets") }
        }
    }

    /// Returns nil where nobody wants to know any more.
    private func find(
        _ request: ListOffsetsRequest, for interest: Interest? = nil
    ) -> (response: ListOffsetsResponse, searches: [ArchiveSearches.Search])? {
        let cluster = view.now
        var searches: [ArchiveSearches.Search] = []
        var response = ListOffsetsResponse()
        let isForAnyReplica = request.replicaId == ListOffsetsRequest.debuggingReplicaID
        var named = NamedOnce<TopicPartition>()
        for topic in request.topics {
            var answer = ListOffsetsResponse.ListOffsetsTopicResponse()
            answer.name = topic.name
            for asked in topic.partitions where named.insert(topic.name, asked.partitionIndex) {
                if interest?.isLost == true { return nil }
                var part = ListOffsetsResponse.ListOffsetsPartitionResponse()
                part.partitionIndex = asked.partitionIndex
                do throws(Refusal) {
                    let partition =
                        try isForAnyReplica
                        ? cluster.replica(topic.name, asked.partitionIndex)
                        : cluster.partition(topic.name, asked.partitionIndex)
                    let found = try partition.listOffset(
                        at: asked.timestamp, Isolation(level: request.isolationLevel),
                        in: LeaderEpoch(asked.currentLeaderEpoch),
                        for: isForAnyReplica ? nil : BrokerID(request.replicaId))
                    if partition.mustSearchArchive(at: asked.timestamp) {
                        searches.append(
                            ArchiveSearches.Search(
                                topic: response.topics.count, part: answer.partitions.count,
                                partition: partition, asked: asked, local: found))
                    } else {
                        part.report(found, to: asked)
                    }
                    if isForAnyReplica, asked.timestamp == -1 {
                        part.syncedHighWatermark = storage.syncedHighWatermark(of: partition)
                    }
                    if isForAnyReplica, asked.timestamp == -2 { part.gaps = partition.gaps }
                    if request.wantsOffsetGaps { part.offsetGaps = partition.offsetGaps.ranges }
                } catch {
                    part.errorCode = error.code.rawValue
                }
                answer.partitions.append(part)
            }
            response.topics.append(answer)
        }
        return (response, searches)
    }
}

extension ListOffsetsResponse.ListOffsetsPartitionResponse {
    mutating func report(_ found: ListedOffset?, to asked: ListOffsetsRequest.ListOffsetsPartition)
    {
        guard let found else { return }
        (offset, timestamp) = (found.offset.rawValue, found.timestamp.rawValue)
        leaderEpoch = found.leaderEpoch.rawValue
        oldStyleOffsets = asked.maxNumOffsets > 0 ? [offset] : []
    }
}
