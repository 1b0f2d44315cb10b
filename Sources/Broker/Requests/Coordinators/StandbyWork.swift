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

    let view: CurrentView
    let coordinators: Coordinators
    let storage: Storage
    let loop: any EventLoop

    var client: ShardClient { ShardClient(id: "", host: "") }

    /// Calls `answer` once, from any thread.
    func perform(_ request: StandbyTaskRequest, _ answer: @escaping Answer) {
        let choice = StandbyChoice(included: request.included, excluded: request.excluded)
        switch StandbyTask(rawValue: request.task) {
        case .survey?: inBackground(answer) { survey(.survey) }
        case .inspect?: inBackground(answer) { survey(.inspect) }
        case .seal?: seal(answer)
        case .readOffsets?: readOffsets(of: choice, answer)
        case .readShares?: readShares(answer)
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

    func inBackground(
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
}

extension StandbyTaskResponse {
    /// - Parameter reason: says what is wrong with the broker that was asked.
    static func failure(_ reason: String) -> Self {
        .with { ($0.errorCode, $0.errorMessage) = (ErrorCode.requestTimedOut.rawValue, reason) }
    }
}
