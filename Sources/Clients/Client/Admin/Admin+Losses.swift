package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

// What leaders know of the records that their partitions have lost.

extension Admin {
    /// The gaps of partitions that have these ends. It asks only about those that are long enough
    /// for one, and leaves out a partition whose leader reports an error.
    package func gaps(below ends: [TopicPartition: Offset?]) async throws -> [TopicPartition:
        OffsetGaps]
    {
        let long = ends.filter { OffsetGaps.mayExist(below: $1 ?? .zero) }.keys.sorted()
        if long.isEmpty { return [:] }
        let deadline = deadline
        let answers: [TopicPartition: Outcome<OffsetGaps>] = try await cluster.askLeaders(
            of: long, by: deadline
        ) { share in
            var request = Self.request(share.keys, [:], isStable: false)
            request.wantsOffsetGaps = true
            var answers: [TopicPartition: Outcome<OffsetGaps>] = [:]
            for topic in try await share.connection.call(request, by: deadline).topics {
                for part in topic.partitions {
                    let partition = TopicPartition(topic.name, part.partitionIndex)
                    answers[partition] =
                        ClientError(part.errorCode, "partition \(partition)").map { .failure($0) }
                        ?? .success(OffsetGaps(part.offsetGaps))
                }
            }
            return answers
        }
        return answers.compactMapValues { try? $0.get() }
    }

    /// Where each of these leader epochs ends in its partition's log (KIP-320). It leaves out those
    /// that the leader does not know, and those of a broker that is too old for the question.
    func ends(ofEpochs epochs: [TopicPartition: LeaderEpoch]) async throws -> [TopicPartition:
        Offset]
    {
        if epochs.isEmpty { return [:] }
        let deadline = deadline
        let answers: [TopicPartition: Outcome<Offset>] = try await cluster.askLeaders(
            of: epochs.keys.sorted(), by: deadline
        ) { share in
            var request = OffsetForLeaderEpochRequest()
            request.replicaId = -1
            request.topics = share.keys.byTopic(\.topic).map { name, partitions in
                var topic = OffsetForLeaderEpochRequest.OffsetForLeaderTopic()
                topic.topic = name
                topic.partitions = partitions.map { partition in
                    var part = OffsetForLeaderEpochRequest.OffsetForLeaderPartition()
                    part.partition = partition.partition.rawValue
                    part.leaderEpoch = (epochs[partition] ?? .none).rawValue
                    return part
                }
                return topic
            }
            var answers: [TopicPartition: Outcome<Offset>] = [:]
            for topic in try await share.connection.call(request, by: deadline).topics {
                for part in topic.partitions {
                    let partition = TopicPartition(topic.topic, part.partition)
                    answers[partition] =
                        ClientError(part.errorCode, "partition \(partition)").map { .failure($0) }
                        ?? .success(part.leaderEpoch < 0 ? .none : Offset(part.endOffset))
                }
            }
            return answers
        }
        return try answers.compactMapValues { answer in
            if case .failure(.unsupported) = answer { return nil }
            let end = try answer.get()
            return end < .zero ? nil : end
        }
    }
}
