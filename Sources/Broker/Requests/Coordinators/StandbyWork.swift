internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// One broker's part of a `StandbyTask`, for the partitions and coordinators that it leads.
///
/// A response names what it covers. Whoever asks all brokers checks that nothing is missing.
struct StandbyWork: Sendable {
    typealias Answer = @Sendable (StandbyTaskResponse) -> Void

    /// The longest that commits wait. No hold begins beside a commit that is older.
    static let holdMilliseconds: Int64 = 2000
    /// Offsets in one append. Each may have 4 KB of metadata.
    private static let appendLimit = 200

    let view: CurrentView
    let coordinators: Coordinators
    let storage: Storage
    let loop: any EventLoop

    private var client: ShardClient { ShardClient(id: "", host: "") }

    /// Calls `answer` once, from any thread.
    func perform(_ request: StandbyTaskRequest, _ answer: @escaping Answer) {
        let choice = StandbyChoice(included: request.included, excluded: request.excluded)
        switch StandbyTask(rawValue: request.task) {
        case .survey?: inBackground(answer) { survey(.survey) }
        case .inspect?: inBackground(answer) { survey(.inspect) }
        case .seal?: seal(answer)
        case .readOffsets?: readOffsets(of: choice, answer)
        case .storeOffsets?: storeOffsets(ofPoint: request.number, answer)
        case .readEnds? where view.now.image.standby?.state == .handedOver:
            abortTransactions { _, areOver in
                inBackground(answer) {
                    var response = ends(of: choice)
                    response.isFinal = areOver && response.logs.allSatisfy(\.isSettled)
                    return response
                }
            }
        case .readEnds?: inBackground(answer) { ends(of: choice) }
        case .holdCommits?: holdCommits(request.number, answer)
        case .releaseCommits?:
            countCommits { response, _ in
                coordinators.commitHold.end(request.number)
                answer(response)
            }
        case .describe?, nil: answer(.error(.invalidRequest))
        }
    }

    private func inBackground(
        _ answer: @escaping Answer, _ work: @escaping @Sendable () -> StandbyTaskResponse
    ) {
        if storage.world.background.submit(to: .loading, { answer(work()) }) { return }
        answer(.failure("it is too busy"))
    }

    // MARK: Logs

    private func survey(_ task: StandbyTask) -> StandbyTaskResponse {
        let cluster = view.now
        var response = StandbyTaskResponse()
        if task == .inspect {
            response.setAside = storage.directories.flatMap { directory in
                directory.truncatedTails.map { "\(directory.path)/\($0)" }
            }
        }
        guard let standby = cluster.image.standby else { return response }
        for topic in standby.topics.keys.compactMap({ cluster.image.topic($0) }) {
            response.logs += cluster.ledPartitions(of: topic.name).compactMap {
                $0?.survey(task, sharedProducerIDs: standby.link.sharedProducerIds)
            }
        }
        return response
    }

    /// A partition whose leader cannot tell its ends yet is left out.
    private func ends(of choice: StandbyChoice) -> StandbyTaskResponse {
        let cluster = view.now
        var response = StandbyTaskResponse()
        for topic in cluster.image.topicsByName where choice.contains(topic.name) {
            response.logs += cluster.ledPartitions(of: topic.name).compactMap { try? $0?.ends() }
        }
        return response
    }

    // MARK: Transactions

    /// A transaction of this cluster that wrote to a topic before that became a copy must not commit after the promotion.
    private func seal(_ answer: @escaping Answer) {
        guard view.now.image.standby?.state == .promoting else {
            return answer(.failure("it lags behind"))
        }
        abortTransactions { counted, areOver in
            inBackground(answer) {
                var response = survey(.seal)
                (response.coordinators, response.isFinal) = (counted.coordinators, areOver)
                return response
            }
        }
    }

    /// Begins to abort those in topics of another site. `body` is told whether none was left.
    private func abortTransactions(_ body: @escaping @Sendable (StandbyTaskResponse, Bool) -> Void)
    {
        let image = view.now.image
        countCommits { counted, overviews in
            let unfinished = overviews.flatMap(\.unfinished).filter {
                $0.producer.partitions.contains { image.refusesWrites(to: $0.topic) }
            }
            for (id, producer) in unfinished where producer.isOngoing {
                let request = InitProducerIdRequest.with {
                    ($0.transactionalId, $0.transactionTimeoutMs) = (id, producer.timeout)
                }
                coordinators.transactions.submit(id, version: 4, client: client) {
                    $0.initProducer(request, spare: nil, $1)
                } answer: { (_: Result<TransactionResult, Refusal>) in
                }
            }
            body(counted, unfinished.isEmpty)
        }
    }

    private func countCommits(
        _ body: @escaping @Sendable (StandbyTaskResponse, [TransactionOverview]) -> Void
    ) {
        coordinators.transactions.placedOverviews { shards in
            var response = StandbyTaskResponse()
            response.coordinators = shards.messages { entry, shard in
                (entry.partition, entry.leaderEpoch) = (shard.index.rawValue, shard.epoch.rawValue)
                entry.commitCount = shard.overview.commits.decided
            }
            body(response, shards.map(\.overview))
        }
    }

    /// Responds when every commit that was decided has all its markers.
    private func holdCommits(_ number: Int64, _ answer: @escaping Answer) {
        countCommits { _, overviews in
            let now = view.clocks.time(by: storage.world.clock).stamp.rawValue
            let stuck = overviews.filter { $0.commits.open > 0 }.flatMap(\.unfinished).first {
                $0.producer.isCommitting
                    && $0.producer.changed.rawValue < now - Self.holdMilliseconds
            }
            if let stuck {
                return answer(.failure("the commit of '\(stuck.id)' waits for a partition"))
            }
            coordinators.commitHold.begin(number)
            loop.execute {
                let deadline = loop.now.adding(milliseconds: Self.holdMilliseconds)
                _ = loop.schedule(at: deadline) { coordinators.commitHold.end(number) }
                awaitMarkers(until: deadline, answer)
            }
        }
    }

    private func awaitMarkers(until deadline: MonotonicTime, _ answer: @escaping Answer) {
        countCommits { response, overviews in
            if overviews.allSatisfy({ $0.commits.open == 0 }) { return answer(response) }
            loop.execute {
                if loop.now >= deadline {
                    return answer(.failure("a commit waits for a partition"))
                }
                _ = loop.schedule(at: loop.now.adding(milliseconds: 1)) {
                    awaitMarkers(until: deadline, answer)
                }
            }
        }
    }

    // MARK: Groups

    private func readOffsets(of choice: StandbyChoice, _ answer: @escaping Answer) {
        coordinators.groups.placedOverviews { shards in
            inBackground(answer) {
                let image = view.now.image
                let chosen = image.topicsByName.filter { choice.contains($0.name) }
                let ids = Dictionary(chosen.map { ($0.name.exact, $0.id) }) { first, _ in first }
                var response = StandbyTaskResponse()
                for (index, _, overview) in shards {
                    response.coordinators.append(.with { $0.partition = index.rawValue })
                    response.groups += Array(overview.groupsWithOffsets(after: nil)).messages {
                        group, id in
                        group.id = id
                        let positions = overview.positions(of: id).filter {
                            ids[$0.partition.topic] != nil
                        }
                        group.offsets = positions.messages { entry, position in
                            entry.topicId = ids[position.partition.topic] ?? .zero
                            entry.partition = position.partition.partition.rawValue
                            entry.offset = position.committed.rawValue
                            entry.metadata = position.metadata
                        }
                    }
                }
                return response
            }
        }
    }

    /// A step stores offsets only while their point is the newest, so those of a former keeper cannot come late.
    private func storeOffsets(ofPoint number: Int64, _ answer: @escaping Answer) {
        let (image, own) = (view.now.image, view.now.settings.nodeID)
        let isCurrent: @Sendable () -> Bool = { [view] in
            view.now.image.standby.map { $0.isStandby && $0.point.number == number } == true
        }
        guard let point = image.standby?.point, point.number == number else {
            return answer(.failure("it lags behind"))
        }
        guard let topic = image.topic(named: CoordinatorTopic.offsets) else {
            return coordinators.topicCreation.create([CoordinatorTopic.offsets]) { failures in
                answer(.failure(failures.first?.value.message ?? "it has no coordinators yet"))
            }
        }
        let parts = point.groups.filter {
            coordinators.groups.coordinator(of: $0.id, in: image) == own
        }
        .flatMap { group in
            // A share group takes deletions in a request of their own.
            [true, false].flatMap { areDeleted in
                let offsets = group.offsets.filter { ($0.offset < 0) == areDeleted }
                return stride(from: 0, to: offsets.count, by: Self.appendLimit).map {
                    (group, Array(offsets[$0...].prefix(Self.appendLimit)))
                }
            }
        }
        let gathered = Gathered<String?>(parts.count) { failures in
            if let reason = failures.compactMap({ $0 }).first { return answer(.failure(reason)) }
            guard isCurrent() else { return answer(.failure("it has a newer point")) }
            let led = topic.partitions.filter { $0.leader == own }
            answer(.with { $0.coordinators = led.messages { $0.partition = $1.index.rawValue } })
        }
        for (place, (group, offsets)) in parts.enumerated() {
            let adopted = offsets.compactMap { entry in
                image.topic(entry.topicId).map { (entry, $0.name) }
            }
            let done: @Sendable ([Int16]) -> Void = { codes in
                let code = codes.compactMap { ErrorCode(rawValue: $0) }.first { $0.isRetriable }
                gathered.put(code.map { "group '\(group.id)': \($0)" }, at: place)
            }
            if group.isShareGroup {
                storeShares(adopted, of: group.id, in: image, while: isCurrent, done)
            } else {
                store(adopted, of: group.id, while: isCurrent, done)
            }
        }
    }

    private typealias NamedOffsets = [(offset: StandbyPointRecord.GroupOffset, topic: String)]

    /// They get no leader epoch, so no consumer waits for metadata with a higher one.
    private func store(
        _ offsets: NamedOffsets, of group: String, while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        let adopted = offsets.map { entry, topic in
            AdoptedOffset(
                Offset(entry.offset),
                in: TopicPartition(topic: topic, partition: PartitionIndex(entry.partition)),
                of: entry.topicId, at: Timestamp(0), metadata: entry.metadata)
        }
        coordinators.groups.submit(group, version: 0, client: client) {
            $0.adopt(isCurrent() ? adopted : [], for: group, overwrites: true, $1)
        } answer: { (result: Result<OffsetCommitResponse, Refusal>) in
            let code = (try? result.get())?.topics.first?.partitions.first?.errorCode
            done(code == 0 ? [] : [ErrorCode.coordinatorNotAvailable.rawValue])
        }
    }

    /// A share group that has members here keeps its own positions.
    private func storeShares(
        _ offsets: NamedOffsets, of group: String, in image: MetadataImage,
        while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        guard SupportedFeatures.hasShareGroups(image) else { return done([]) }
        if offsets.contains(where: { $0.offset.offset < 0 }) {
            return deleteShares(in: offsets.map(\.topic), of: group, while: isCurrent, done)
        }
        var request = AlterShareGroupOffsetsRequest()
        request.groupId = group
        request.topics = offsets.messages { topic, named in
            topic.topicName = named.topic
            topic.partitions = [named.offset].messages {
                ($0.partitionIndex, $0.startOffset) = ($1.partition, $1.offset)
            }
        }
        let nothing = AlterShareGroupOffsetsRequest.with { $0.groupId = group }
        coordinators.groups.submit(group, version: 0, client: client) { [request] in
            $0.alterShareGroupOffsets(isCurrent() ? request : nothing, $1)
        } answer: { (result: Result<AlterShareGroupOffsetsResponse, Refusal>) in
            guard let response = try? result.get() else {
                return done([ErrorCode.coordinatorNotAvailable.rawValue])
            }
            done([response.errorCode] + response.responses.flatMap(\.partitions).map(\.errorCode))
        }
    }

    private func deleteShares(
        in topics: [String], of group: String, while isCurrent: @escaping @Sendable () -> Bool,
        _ done: @escaping @Sendable ([Int16]) -> Void
    ) {
        coordinators.groups.submit(group, version: 0, client: client) { shard, call in
            var request = DeleteShareGroupOffsetsRequest()
            request.groupId = group
            request.topics = (isCurrent() ? topics : []).messages { $0.topicName = $1 }
            return shard.deleteShareGroupOffsets(request, call)
        } answer: { (result: Result<DeleteShareGroupOffsetsResponse, Refusal>) in
            guard let response = try? result.get() else {
                return done([ErrorCode.coordinatorNotAvailable.rawValue])
            }
            // Such a topic has no positions already.
            let unknown = ErrorCode.unknownTopicOrPartition.rawValue
            done(
                [response.errorCode] + response.responses.map(\.errorCode).filter { $0 != unknown })
        }
    }
}

extension StandbyTaskResponse {
    /// - Parameter reason: says what is wrong with the broker that was asked.
    static func failure(_ reason: String) -> Self {
        .with { ($0.errorCode, $0.errorMessage) = (ErrorCode.requestTimedOut.rawValue, reason) }
    }
}
