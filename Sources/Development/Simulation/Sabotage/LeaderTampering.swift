internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Consumers get what the leader has, whether or not its followers have it, and producers hear of it as soon.
final class EndAsWatermark: Tampering {
    private let node: Int32

    init(node: Int32) { self.node = node }

    /// Asked by itself, a leader reads to its log's end.
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var fetch = try request.read(FetchRequest.self), fetch.replica == nil else {
            return try LonelyAcknowledgement().judge(request)
        }
        fetch.replicaId = node
        return .pass(request.frame(of: fetch))
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard try request.read(FetchRequest.self)?.replica == nil else { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            response.changePartitions { _, partition in
                guard let end = partition.records?.end else { return }
                partition.highWatermark = max(partition.highWatermark, end)
            }
        }
    }
}

/// The first answer to a follower in each leader epoch says that nobody knows where their logs part: so it
/// cuts its own at the high watermark.
///
/// `@unchecked Sendable`: one thread, see `Tampering`.
final class CutToWatermark: Tampering, @unchecked Sendable {
    private struct Place: Hashable {
        let topic: UUID128
        let partition: Int32
        let follower: Int32
    }
    /// The last leader epoch in which a follower asked.
    private var epochs: [Place: Int32] = [:]
    /// By request, what is to be cut, and the epoch of its last record.
    private var cuts: [Int: [Place: Int32]] = [:]

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        try request.changeFollowerFetch { follower, topic, partition in
            let place = Place(topic: topic, partition: partition.partition, follower: follower)
            let isNew =
                epochs.updateValue(partition.currentLeaderEpoch, forKey: place)
                != partition.currentLeaderEpoch
            if isNew, partition.lastFetchedEpoch >= 0 {
                cuts[request.number, default: [:]][place] = partition.lastFetchedEpoch
            }
        }
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard let cuts = cuts.removeValue(forKey: request.number),
            let follower = try request.read(FetchRequest.self)?.replica
        else { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            response.changePartitions { topic, partition in
                let place = Place(
                    topic: topic, partition: partition.partitionIndex, follower: follower)
                guard partition.errorCode == 0, let epoch = cuts[place] else { return }
                partition.divergingEpoch.epoch = epoch
                partition.divergingEpoch.endOffset = -1
                partition.records = .bytes(.empty)
            }
        }
    }
}

/// Where a leader says that it does not know the log's end yet, clients are told the high watermark that it
/// knows.
///
/// `@unchecked Sendable`: one thread, see `Tampering`.
final class EarlyEnd: Tampering, @unchecked Sendable {
    private struct Place: Hashable {
        let topic: String
        let partition: Int32
    }
    private var marks: [Place: Int64] = [:]

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        if let response = try request.read(FetchResponse.self, in: payloads) { note(response) }
        return try request.rewrite(ListOffsetsResponse.self, payloads) { response in
            for topic in response.topics.indices {
                let name = response.topics[topic].name
                for index in response.topics[topic].partitions.indices {
                    let answer = response.topics[topic].partitions[index]
                    let place = Place(topic: name, partition: answer.partitionIndex)
                    guard ErrorCode(rawValue: answer.errorCode) == .offsetNotAvailable,
                        let mark = marks[place]
                    else { continue }
                    response.topics[topic].partitions[index].errorCode = 0
                    response.topics[topic].partitions[index].offset = mark
                }
            }
        }
    }

    private func note(_ response: FetchResponse) {
        for topic in response.responses where !topic.topic.isEmpty {
            for partition in topic.partitions where partition.errorCode == 0 {
                let place = Place(topic: topic.topic, partition: partition.partitionIndex)
                marks[place] = partition.highWatermark
            }
        }
    }
}

/// A producer that waits for followers is never answered where its leader is another one by then.
///
/// `@unchecked Sendable`: one thread, see `Tampering`.
final class LostWait: Tampering, @unchecked Sendable {
    /// Requests that a former leader has answered.
    private var refused: Set<Int> = []

    /// Milliseconds that an answer takes which waits for nobody.
    private static let promptMilliseconds: Int64 = 5
    private static let forever: Int64 = 1 << 40

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        let response = try request.read(ProduceResponse.self, in: payloads)
        let codes = response?.responses.flatMap(\.partitionResponses).map(\.errorCode) ?? []
        if codes.contains(ErrorCode.notLeaderOrFollower.rawValue) { refused.insert(request.number) }
        return payloads
    }

    func release(
        of request: TamperedRequest, answered: MonotonicTime
    ) throws(DecodeError) -> MonotonicTime? {
        guard refused.remove(request.number) != nil,
            answered.milliseconds(since: request.arrived) > Self.promptMilliseconds
        else { return nil }
        return answered.adding(milliseconds: Self.forever)
    }
}

/// Each response of a stream is followed by a fetch from its end, as if the follower had it.
final class SentAsConfirmed: Tampering {
    func forge(after streamed: [Payload], last: TamperedRequest) throws(DecodeError) -> Bytes? {
        guard let sender = try last.read(FetchRequest.self)?.replicaState,
            let response = try last.read(FetchResponse.self, in: streamed)
        else { return nil }
        var fetch = FetchRequest()
        fetch.replicaState = sender
        for topic in response.responses {
            for data in topic.partitions {
                guard let end = data.records?.end else { continue }
                var partition = FetchRequest.FetchPartition()
                (partition.partition, partition.fetchOffset) = (data.partitionIndex, end)
                fetch.topics.append(
                    .with { ($0.topicId, $0.partitions) = (topic.topicId, [partition]) })
            }
        }
        return fetch.topics.isEmpty ? nil : last.frame(of: fetch)
    }
}

extension Payload {
    /// The offset after the last whole batch.
    fileprivate var end: Int64? {
        guard case .bytes(let bytes) = self else { return nil }
        var batches = RecordBatches(bytes)
        var end: Int64?
        while let batch = try? batches.next() { end = batch.header.nextOffset.rawValue }
        return end
    }
}
