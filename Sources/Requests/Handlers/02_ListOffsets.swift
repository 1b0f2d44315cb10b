internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
internal import LogCore

/// ListOffsets, versions 0 to 11.
///
/// - A time of -1 asks for the end (the high watermark; with `isolation_level` 1 the last stable
///   offset), -2 and -4 for the log start, -3 for the record with the largest timestamp (KIP-734);
///   -5 and -6 concern tiered storage, which there is none of: no offset.
/// - Any other time gives the first record at or after it. A record that the client may not read yet
///   counts as none. For a time a batch is read and opened, so a background thread does it; the connection's
///   next request waits for that.
/// - Brokers with a replica are told the end of the log. Clients hear OFFSET_NOT_AVAILABLE while a new leader does not
///   know what was committed (KIP-207).
/// - With a `replica_id` of -2 every replica responds, as in Kafka. One that does not lead reports its log end
///   with the epoch of its last record, which elections compare (`LogEndQuery`).
/// - A partition that is named again is passed over; Kafka answers INVALID_REQUEST for it.
/// - Version 0 (KIP-896 dropped it in Kafka 4, old clients still send it) gives a list of one
///   offset.
struct ListOffsetsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...11

    let view: CurrentView
    let background: any BackgroundWork

    func handle(_ request: ListOffsetsRequest, _ call: Call<ListOffsetsResponse>) {
        let readsBatches = request.topics.contains { topic in
            topic.partitions.contains { $0.timestamp >= 0 || $0.timestamp == -3 }
        }
        // A replica that nobody has used since the start opens its log first.
        let opensLogs = request.replicaId == ListOffsetsRequest.debuggingReplicaID
        if !readsBatches, !opensLogs, let response = find(request) { return call.answer(response) }
        call.connection.loop.enter { [self] in
            let isTaken = call.connection.carryOut(
                call.slot, with: request, in: background, .requests
            ) { [self] request, interest in
                if let response = find(request, for: interest) { call.answer(response) }
            }
            if !isTaken { call.close("the background queue is too full for ListOffsets") }
        }
    }

    /// Returns nil where nobody wants to know any more.
    private func find(
        _ request: ListOffsetsRequest, for interest: Interest? = nil
    ) -> ListOffsetsResponse? {
        let cluster = view.now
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
                    try partition.check(currentLeaderEpoch: asked.currentLeaderEpoch)
                    let isolation = Isolation(level: request.isolationLevel)
                    let isReplica =
                        isForAnyReplica || partition.hasReplica(on: BrokerID(request.replicaId))
                    if !isReplica, asked.timestamp >= -1 { try partition.requireKnownEnd() }
                    let found =
                        isReplica && asked.timestamp == -1
                        ? try partition.logEnd
                        : try partition.find(time: asked.timestamp, isolation)
                    if let found {
                        part.offset = found.offset.rawValue
                        part.timestamp = found.timestamp.rawValue
                        part.leaderEpoch = found.leaderEpoch.rawValue
                        part.oldStyleOffsets = asked.maxNumOffsets > 0 ? [part.offset] : []
                    }
                } catch {
                    part.errorCode = error.code.rawValue
                }
                answer.partitions.append(part)
            }
            response.topics.append(answer)
        }
        return response
    }
}

/// An offset as ListOffsets answers it.
private struct FoundOffset {
    let offset: Offset
    var timestamp = Timestamp.none
    let leaderEpoch: LeaderEpoch

    /// The log's start or end, which has no time.
    init(_ offset: Offset, _ leaderEpoch: LeaderEpoch) {
        self.offset = offset
        self.leaderEpoch = leaderEpoch
    }

    init(_ record: TimestampedOffset) {
        offset = record.offset
        timestamp = record.timestamp
        leaderEpoch = record.leaderEpoch
    }
}

extension Partition {
    /// What another broker is told to be the end.
    fileprivate var logEnd: FoundOffset? {
        get throws(Refusal) {
            if !isLeading, isBeingCut { throw notLeading }
            do throws(LogError) {
                let end = try leaderLog.logEndOffset
                return FoundOffset(end, isLeading ? leaderEpoch : try log.lastRecordEpoch)
            } catch {
                throw Refusal(error)
            }
        }
    }

    /// What ListOffsets' special times and real times stand for; nil where there is no such record.
    fileprivate func find(
        time: Int64, _ isolation: Isolation
    ) throws(Refusal) -> FoundOffset? {
        do throws(LogError) {
            let log = try leaderLog
            switch time {
            case -1:
                return FoundOffset(try end(isolation), leaderEpoch)
            case -2, -4:
                let start = try log.logStartOffset
                return FoundOffset(start, try log.leaderEpoch(of: start))
            case ..<(-3):
                return nil
            default:
                let found =
                    time == -3
                    ? try log.maxTimestamp() : try log.offset(forTimestamp: Timestamp(time))
                guard let found, found.offset < (try end(isolation)) else { return nil }
                return FoundOffset(found)
            }
        } catch {
            throw Refusal(error)
        }
    }
}
