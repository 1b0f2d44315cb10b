internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Writes the markers that end transactions into partitions that this broker leads.
///
/// Those of `__consumer_offsets` go through the group coordinator, which then makes the
/// transaction's offsets count, or forgets them.
struct MarkerWriter: Sendable {
    let view: CurrentView
    let groups: GroupCoordinator
    let clock: any Clock

    /// Calls `done` once, from any thread, when every marker is committed or refused.
    func write(
        _ request: WriteTxnMarkersRequest,
        _ done: @escaping @Sendable (WriteTxnMarkersResponse) -> Void
    ) {
        let gathered = Gathered<[ErrorCode]>(request.markers.count) { codes in
            done(WriteTxnMarkersResponse(Array(codes.joined()), of: request))
        }
        for (place, marker) in request.markers.enumerated() {
            write(marker.appended, to: marker.partitions) { gathered.put($0, at: place) }
        }
    }

    /// The same for one transaction. `done` gets a code for each partition, in their order.
    func write(
        _ marker: AppendedMarker, to partitions: [TopicPartition],
        _ done: @escaping @Sendable ([ErrorCode]) -> Void
    ) {
        let (cluster, now) = (view.now, clock.wall())
        var marker = marker
        marker.mayBeLost = cluster.settings.losesLogsTogether(in: cluster.image)
        guard marker.writer.id > .none, let batch = try? marker.batch(at: now) else {
            return done(partitions.map { _ in .invalidRequest })
        }
        var codes = [ErrorCode](repeating: .noError, count: partitions.count)
        var waits: [(place: Int, wait: Wait)] = []
        var (topic, replicas): (String, [Partition?]) = ("", [])
        for (place, id) in partitions.enumerated() {
            // The partitions of a topic come together, so it is looked up once.
            if id.topic.exact != topic.exact {
                (topic, replicas) = (id.topic, cluster.partitions(of: id.topic))
            }
            let index = Int(id.partition.rawValue)
            let replica = replicas.indices.contains(index) ? replicas[index] : nil
            do throws(Refusal) {
                let partition =
                    if let replica, replica.isLeading { replica } else {
                        try cluster.partition(id.topic, id.partition.rawValue)
                    }
                // Each log writes its offset into the batch.
                let wait = try write(marker, batch.detached, to: partition, at: now)
                if let wait { waits.append((place, wait)) }
            } catch {
                codes[place] = error.codeForCoordinator
            }
        }
        if waits.isEmpty { return done(codes) }
        let gathered = Gathered<(Int, ErrorCode)>(waits.count) { [codes] late in
            var codes = codes
            for (place, code) in late { codes[place] = code }
            done(codes)
        }
        for (index, (place, wait)) in waits.enumerated() {
            wait { gathered.put((place, $0?.codeForCoordinator ?? .noError), at: index) }
        }
    }

    /// Does the rest for a marker, and calls back once: when it is committed (nil), or will not be.
    private typealias Wait = (@escaping @Sendable (Refusal?) -> Void) -> Void

    /// Returns nil where the marker is committed.
    private func write(
        _ marker: AppendedMarker, _ batch: Bytes, to partition: Partition, at now: Timestamp
    ) throws(Refusal) -> Wait? {
        let id = partition.id
        if id.topic == CoordinatorTopic.offsets {
            guard let driver = groups.driver(ofPartition: id.partition) else {
                throw Refusal(.notCoordinator, "the groups of \(id) are not loaded yet")
            }
            return { driver.appendMarker(batch, marker, $0) }
        }
        let result = try partition.append(
            batch, acks: -1, now: now, on: AppendTerms(transaction: .marker(marker)))
        return marker.isSettled(by: result) ? nil : { partition.whenAcknowledged(result, $0) }
    }
}

extension WriteTxnMarkersRequest.WritableTxnMarker {
    fileprivate var partitions: [TopicPartition] {
        topics.flatMap { topic in
            topic.partitionIndexes.map {
                TopicPartition(topic: topic.name, partition: PartitionIndex($0))
            }
        }
    }

    fileprivate var appended: AppendedMarker {
        AppendedMarker(
            writer: TransactionalWriter(
                id: ProducerID(producerId), epoch: ProducerEpoch(producerEpoch)),
            isCommit: transactionResult, raisesEpoch: transactionVersion >= 2,
            coordinatorEpoch: coordinatorEpoch)
    }
}

extension WriteTxnMarkersResponse {
    /// - Parameter codes: in the order of the request's partitions.
    fileprivate init(_ codes: [ErrorCode], of request: WriteTxnMarkersRequest) {
        self.init()
        var codes = codes.makeIterator()
        markers = request.markers.map { marker in
            var answer = WritableTxnMarkerResult()
            answer.producerId = marker.producerId
            answer.topics = marker.topics.map { topic in
                var result = WritableTxnMarkerTopicResult()
                result.name = topic.name
                result.partitions = topic.partitionIndexes.map { index in
                    var part = WritableTxnMarkerPartitionResult()
                    part.partitionIndex = index
                    part.errorCode = (codes.next() ?? .unknownServerError).rawValue
                    return part
                }
                return result
            }
            return answer
        }
    }
}

extension Refusal {
    /// The coordinator of transactions knows partitions only: one of groups that is not ready yet is
    /// a leader that is not.
    fileprivate var codeForCoordinator: ErrorCode {
        switch code {
        case .coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator:
            .notLeaderOrFollower
        // The partition belongs to another site, and has nothing of this transaction to end.
        case .policyViolation: .noError
        default: code
        }
    }
}

extension BrokerConfiguration {
    /// Whether one log directory has all partitions and coordinators. A power cut then takes the ends of all their logs.
    fileprivate func losesLogsTogether(in cluster: MetadataImage) -> Bool {
        cluster.brokers.count == 1 && quorum.isAlone && partitionDirectories.count == 1
    }
}
