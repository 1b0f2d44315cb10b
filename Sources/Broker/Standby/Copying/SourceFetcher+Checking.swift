internal import ApusClient
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// Finds how much of a log the source shares, by the leader epochs of the two (KIP-101).
extension SourceFetcher {
    private struct Check {
        let copy: Copy
        let own: CopyPosition
        var sourceStart = Offset.none
        /// The epoch to ask the source about; nil once `shared` is known.
        var probe: LeaderEpoch?
        var shared: Offset
    }

    func check(in cluster: Cluster) async throws {
        var checks: [TopicPartition: Check] = [:]
        for id in unchecked.sorted() {
            guard let copy = copies[id] else { continue }
            do throws(Refusal) {
                let own = try copy.partition.copyPosition(in: copy.generation)
                let probe = own.lastBatch.map { min($0.partitionLeaderEpoch, copy.sourceEpoch) }
                checks[id] = Check(copy: copy, own: own, probe: probe, shared: own.end)
            } catch {
                drop(id, because: error.message)
            }
        }
        unchecked = []
        if checks.isEmpty { return }
        try await findStarts(&checks, in: cluster)
        while checks.values.contains(where: { $0.probe != nil }) {
            try await compareEpochs(&checks, in: cluster)
        }
        for (id, check) in checks.sorted(by: { $0.key < $1.key })
        where copies[id] != nil && !unchecked.contains(id) {
            conclude(check)
        }
    }

    private func findStarts(_ checks: inout [TopicPartition: Check], in cluster: Cluster)
        async throws
    {
        var request = ListOffsetsRequest()
        request.replicaId = -1
        request.topics = Self.byTopic(checks).messages { topic, group in
            topic.name = group.key.text
            topic.partitions = group.value.messages { asked, check in
                asked.partitionIndex = check.copy.partition.id.partition.rawValue
                (asked.currentLeaderEpoch, asked.timestamp) = (check.copy.sourceEpoch.rawValue, -2)
            }
        }
        var codes: [TopicPartition: Int16] = [:]
        for topic in try await call(request, in: cluster).topics {
            for found in topic.partitions {
                let id = TopicPartition(
                    topic: topic.name, partition: PartitionIndex(found.partitionIndex))
                codes[id] = found.errorCode
                checks[id]?.sourceStart = Offset(found.offset)
            }
        }
        for (id, check) in checks.sorted(by: { $0.key < $1.key }) {
            if codes[id] != 0 || check.sourceStart < .zero {
                checks[id] = nil
                drop(id, because: Self.refusal(codes[id] ?? -1).description)
            } else if check.own.end <= check.sourceStart || check.probe == LeaderEpoch.none {
                checks[id]?.probe = nil
            }
        }
    }

    /// Each round lowers the probe of a partition, or ends its search.
    private func compareEpochs(_ checks: inout [TopicPartition: Check], in cluster: Cluster)
        async throws
    {
        let open = checks.filter { $0.value.probe != nil }
        var request = OffsetForLeaderEpochRequest()
        request.replicaId = -1
        request.topics = Self.byTopic(open).messages { topic, group in
            topic.topic = group.key.text
            topic.partitions = group.value.messages { asked, check in
                asked.partition = check.copy.partition.id.partition.rawValue
                asked.currentLeaderEpoch = check.copy.sourceEpoch.rawValue
                asked.leaderEpoch = check.probe?.rawValue ?? -1
            }
        }
        var ends: [TopicPartition: OffsetForLeaderEpochResponse.EpochEndOffset] = [:]
        for topic in try await call(request, in: cluster).topics {
            for found in topic.partitions {
                ends[
                    TopicPartition(topic: topic.topic, partition: PartitionIndex(found.partition))] =
                    found
            }
        }
        for (id, check) in open.sorted(by: { $0.key < $1.key }) {
            do {
                guard let theirs = ends[id], theirs.errorCode == 0, theirs.endOffset >= 0 else {
                    throw Self.refusal(ends[id]?.errorCode ?? -1)
                }
                let epoch = min(LeaderEpoch(theirs.leaderEpoch), check.probe ?? .none)
                let ours = try check.copy.partition.end(
                    of: epoch, in: check.copy.generation.leaderEpoch)
                checks[id]?.shared = min(
                    check.shared, Offset(theirs.endOffset), ours?.endOffset ?? .zero)
                checks[id]?.probe = ours.flatMap { $0.epoch < epoch ? $0.epoch : nil }
            } catch {
                checks[id] = nil
                drop(id, because: sentence(error))
            }
        }
    }

    private func conclude(_ check: Check) {
        var copy = check.copy
        let (own, start) = (check.own, check.sourceStart)
        if copy.isJoining || check.shared < own.end {
            let cut = LogComparison.cut(
                own.start..<own.end, shared: check.shared, sourceStart: start,
                compacts: copy.partition.compacts)
            return giveUp(copy, cuttingAt: cut)
        }
        // The source's log ends before that offset, although its epochs say nothing against it.
        if case .unchecked(let refused?) = copy.stage, refused >= start {
            return giveUp(copy, cuttingAt: .zero)
        }
        copy.end = own.end
        if start > own.end {
            copy.stage = .starting(start)
        } else if let last = own.lastBatch, start < own.end {
            copy.stage = .comparing(last)
        } else {
            verify(&copy)
        }
        copies[copy.partition.id] = copy
        session.note(copy.partition.id)
    }

    private static func byTopic(_ checks: [TopicPartition: Check]) -> [(
        key: ExactString, value: [Check]
    )] {
        let all = checks.sorted { $0.key < $1.key }.map(\.value)
        return Dictionary(grouping: all) { $0.copy.partition.id.topic.exact }.sorted {
            $0.key < $1.key
        }
    }
}
