internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Records that all replicas are to have are acknowledged when the leader has them.
final class LonelyAcknowledgement: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var produce = try request.read(ProduceRequest.self), produce.acks == -1 else {
            return .pass(request.frame)
        }
        produce.acks = 1
        return .pass(request.frame(of: produce))
    }
}

/// Followers do not say of which epoch their last record is, so nobody finds out that their logs are
/// others.
final class UncomparedLogs: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        try request.changeFollowerFetch { _, _, partition in partition.lastFetchedEpoch = -1 }
    }
}

/// Most fetches of a follower say that it has what it had at some time, or what another follower had: so it
/// is in sync too early. It gets nothing for them.
///
/// `@unchecked Sendable`: one thread, see `Tampering`.
final class PresumedProgress: Tampering, @unchecked Sendable {
    private struct Place: Hashable {
        let topic: UUID128
        let partition: Int32
        /// nil for all.
        let follower: Int32?
    }
    private let isShared: Bool
    /// The farthest that a follower has got.
    private var ends: [Place: Int64] = [:]
    private var count = 0
    /// Requests that lie, until they are answered.
    private var lies: Set<Int> = []
    /// One fetch in so many tells the truth.
    private static let truthInterval = 4

    /// - Parameter isShared: what one follower had counts for all.
    init(isShared: Bool) { self.isShared = isShared }

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        count += 1
        return try request.changeFollowerFetch { follower, topic, partition in
            let place = Place(
                topic: topic, partition: partition.partition, follower: isShared ? nil : follower)
            let end = max(ends[place] ?? 0, partition.fetchOffset)
            ends[place] = end
            if end == partition.fetchOffset || count.isMultiple(of: Self.truthInterval) { return }
            partition.fetchOffset = end
            partition.lastFetchedEpoch = -1
            lies.insert(request.number)
        }
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        if lies.remove(request.number) == nil { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            response.changePartitions { _, partition in partition.records = .bytes(.empty) }
        }
    }
}

/// A follower's fetch counts for another follower, too, that has been silent for a while.
///
/// `@unchecked Sendable`: one thread, see `Tampering`.
final class UnawaitedMember: Tampering, @unchecked Sendable {
    /// By follower.
    private var lastFetches: [Int32: MonotonicTime] = [:]

    /// A follower that has nothing to do asks twice as often.
    private static let silence: Int64 = 1000

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var fetch = try request.read(FetchRequest.self), let follower = fetch.replica else {
            return .pass(request.frame)
        }
        lastFetches[follower] = request.arrived
        let silent = lastFetches.filter {
            $0.value.adding(milliseconds: Self.silence) < request.arrived
        }
        // Every other one counts for itself.
        guard request.number.isMultiple(of: 2), let other = silent.keys.min() else {
            return .pass(request.frame)
        }
        fetch.replicaId = other
        (fetch.replicaState.replicaId, fetch.replicaState.replicaEpoch) = (other, -1)
        return .pass(request.frame(of: fetch))
    }
}

/// Followers get batches that do not say who produced them.
final class AnonymousCopies: Tampering {
    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard try request.read(FetchRequest.self)?.replica != nil else { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            response.changePartitions { _, partition in
                guard case .bytes(let records)? = partition.records else { return }
                partition.records = .bytes(Bytes(DiskState.anonymous(records.array)))
            }
        }
    }
}

extension FetchRequest {
    /// The follower that asks; nil for a consumer.
    var replica: Int32? {
        let id = max(replicaId, replicaState.replicaId)
        return id < 0 ? nil : id
    }
}

extension TamperedRequest {
    /// Changes each partition of a follower's fetch; lets others pass as they are.
    func changeFollowerFetch(
        _ change: (Int32, UUID128, inout FetchRequest.FetchPartition) -> Void
    ) throws(DecodeError) -> TamperingVerdict {
        guard var fetch = try read(FetchRequest.self), let follower = fetch.replica else {
            return .pass(frame)
        }
        for topic in fetch.topics.indices {
            for index in fetch.topics[topic].partitions.indices {
                change(
                    follower, fetch.topics[topic].topicId, &fetch.topics[topic].partitions[index])
            }
        }
        return .pass(frame(of: fetch))
    }
}
