internal import ApusPrimitives
internal import ApusWireProtocol

// Committing offsets, and reading those that were committed.

extension GroupLink {
    /// From version 10 on, topics are named only by id.
    private static func versionLimit(for ids: [TopicID]) -> Int16 { ids.contains(.zero) ? 9 : .max }

    mutating func advanceOffsets(
        _ fetcher: Fetcher, _ wake: inout WakeUpTime, into effects: inout [ConsumerEffect]
    ) {
        while commits.sentIn == nil, coordinator == nil || metadata == nil,
            let first = commits.commits.first,
            wake.isDue(first.deadline)
        {
            let error = ClientError.refused(.coordinatorNotAvailable, "commit of group \"\(id)\"")
            commits.end(.other(error), into: &effects)
        }
        guard let coordinator else { return }
        if let metadata, wake.isDue(commits.backoff.retryAt),
            let request = commits.send(as: metadata)
        {
            let call = BrokerCall(
                purpose: .commit, broker: coordinator, request: request,
                versionLimit: Self.versionLimit(for: request.topics.map(\.topicId)))
            effects.append(.call(call))
        }
        guard offsetsAsked == nil, commits.sentIn == nil else { return }
        let waiting = fetcher.readers.filter {
            // Without metadata, it is not known which topic of that name the offset would be for.
            guard case .awaitingCommitted = $0.state else { return false }
            return $0.isActive && ($0.topicID != .zero || $0.leader != nil)
        }
        guard !waiting.isEmpty, wake.isDue(offsetsBackoff.retryAt) else { return }
        offsetsAsked = Dictionary(waiting.map { ($0.partition, $0.lease) }) { $1 }
        let call = BrokerCall(
            purpose: .committedOffsets, broker: coordinator,
            request: offsetFetch(waiting),
            versionLimit: Self.versionLimit(for: waiting.map(\.topicID)))
        effects.append(.call(call))
    }

    // MARK: OffsetCommit

    mutating func committed(
        _ outcome: BrokerCall.Outcome, _ fetcher: inout Fetcher, isClosing: Bool,
        now: MonotonicTime, into effects: inout [ConsumerEffect]
    ) -> [MemberEffect] {
        guard let generation = commits.responseArrived(), let commit = commits.commits.first
        else { return [] }
        let failure: ClientError? =
            switch outcome {
            case .success(let response as OffsetCommitResponse): commits.error(in: response)
            case .success: .omitted("commit of group \"\(id)\"")
            case .failure(let error): error
            }
        guard let error = failure else {
            fetcher.noteCommitted(commits.end(nil, into: &effects))
            return []
        }
        reconsiderCoordinator(after: error, from: .offsetCommit)
        var wanted: [MemberEffect] = []
        if error.isUnknownTopic { wanted.append(.needsMetadata) }
        let reaction = error.reaction(to: .offsetCommit)
        var isRetried = reaction.retries
        var code: ErrorCode?
        if reaction == .rejoin, case .refused(let refusal) = error { code = refusal.errorCode }
        if let code {
            // The member still owns the partitions, and is about to learn their new generation.
            let isOvertaken =
                code != .unknownMemberId
                && (membership.isJoining || membership.generation != generation)
            if !isOvertaken { membership.commitRefused(code, into: &wanted) }
            // A member that is closing starts no further join.
            let isHopeless = isClosing && !hasCall && membership.generation == generation
            isRetried = isOvertaken && !isHopeless || code == .staleMemberEpoch
        }
        if isRetried, now < commit.deadline {
            commits.backoff.failed(
                at: now, settings.retryDelays, because: code == nil ? error : nil)
        } else {
            commits.end(code == nil ? .other(error) : .rebalanced(error), into: &effects)
        }
        return wanted
    }

    // MARK: OffsetFetch

    /// With RequireStable, the coordinator refuses while a transaction is about to commit offsets.
    private func offsetFetch(_ readers: [PartitionReader]) -> OffsetFetchRequest {
        var request = OffsetFetchRequest()
        request.requireStable = true
        // Up to version 7.
        request.groupId = id
        request.topics = readers.map(\.partition).byTopic.map { name, indexes in
            var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
            (topic.name, topic.partitionIndexes) = (name, indexes)
            return topic
        }
        var group = OffsetFetchRequest.OffsetFetchRequestGroup()
        group.groupId = id
        group.topics = readers.byTopic(\.partition.topic).map { name, readers in
            var topic = OffsetFetchRequest.OffsetFetchRequestTopics()
            (topic.name, topic.topicId) = (name, readers[0].topicID)
            topic.partitionIndexes = readers.map(\.partition.partition.rawValue)
            return topic
        }
        request.groups = [group]
        return request
    }

    /// Throws an error that ends the consumer.
    mutating func receivedOffsets(
        _ outcome: BrokerCall.Outcome, _ fetcher: inout Fetcher, now: MonotonicTime
    ) throws(ClientError) {
        let asked = offsetsAsked.take() ?? [:]
        var failure: ClientError?
        var found: [TopicPartition: (position: LogPosition, code: Int16)] = [:]
        switch outcome {
        case .success(let response as OffsetFetchResponse):
            let code = response.groups.first?.errorCode ?? response.errorCode
            failure = ClientError(code, "offsets of group \"\(id)\"")
            let names = Dictionary(fetcher.readers.map { ($0.topicID, $0.partition.topic) }) { $1 }
            if failure == nil { found = response.positions(names) }
        case .success: break
        case .failure(let error): failure = error
        }
        for (partition, lease) in asked.sorted(by: { $0.key < $1.key }) {
            guard let place = fetcher.places[partition], fetcher.readers[place].lease == lease
            else { continue }
            guard let (position, code) = found[partition] else {
                failure = failure ?? .omitted("offset of partition \(partition)")
                continue
            }
            if let error = ClientError(code, "offset of partition \(partition)") {
                if error.isUnknownTopic { fetcher.needsMetadata = true }
                if failure?.reaction(to: .offsetFetch) != .fail { failure = error }
            } else {
                fetcher.begin(place, committed: position.offset < .zero ? nil : position)
            }
        }
        guard let failure else {
            offsetsBackoff = RetryPauses()
            return
        }
        reconsiderCoordinator(after: failure, from: .offsetFetch)
        if !offsetsBackoff.tolerates(failure, from: .offsetFetch, at: now, settings) {
            throw failure
        }
    }
}

extension Fetcher {
    mutating func noteCommitted(_ offsets: [TopicPartition: GroupOffset]) {
        for (partition, offset) in offsets {
            guard let place = places[partition], readers[place].topicID == offset.topicID
            else { continue }
            readers[place].committed = Offset(offset.offset)
        }
    }

    fileprivate mutating func begin(_ place: Int, committed: LogPosition?) {
        readers[place].committed = committed?.offset
        // After a rewind, looking up `latest` again would skip what was read and not committed.
        if let position = committed ?? readers[place].first {
            readers[place].begin(at: position)
        } else if history.isReplacement(readers[place].partition.topic) {
            restart(place, .lookingUp(.earliest))
        } else if let start = settings.start {
            restart(place, .lookingUp(start.kind))
        } else {
            readers[place].state = .failed(.noCommittedOffset(readers[place].partition))
        }
    }
}

extension OffsetFetchResponse {
    /// From the layout of any version.
    fileprivate func positions(_ names: [TopicID: String]) -> [TopicPartition: (
        position: LogPosition, code: Int16
    )] {
        var positions: [TopicPartition: (position: LogPosition, code: Int16)] = [:]
        func add(_ topic: String, _ index: Int32, _ offset: Int64, _ epoch: Int32, _ code: Int16) {
            let position = LogPosition(offset: Offset(offset), epoch: LeaderEpoch(epoch))
            positions[TopicPartition(topic, index)] = (position, code)
        }
        for topic in topics {
            for part in topic.partitions {
                add(
                    topic.name, part.partitionIndex, part.committedOffset,
                    part.committedLeaderEpoch, part.errorCode)
            }
        }
        for topic in groups.first?.topics ?? [] {
            let name = topic.name.isEmpty ? names[topic.topicId] ?? "" : topic.name
            for part in topic.partitions {
                add(
                    name, part.partitionIndex, part.committedOffset,
                    part.committedLeaderEpoch, part.errorCode)
            }
        }
        return positions
    }
}
