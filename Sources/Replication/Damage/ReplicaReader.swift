internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Reads records of a partition as another broker has them: as consumers do, so up to what that one
/// knows to be committed. It also asks which offsets that broker has. One call at a time, on one loop.
struct ReplicaReader {
    /// Bytes asked for: more than any damage that can be mended.
    static let byteCount: Int32 = 4 << 20
    private static let milliseconds: Int64 = 30_000
    private static let offsetMilliseconds: Int64 = 5000
    /// The other broker may have to get the records from the bucket, and a fetch that does not wait gets none.
    private static let waitMilliseconds: Int32 = 2000

    private let peers: PeerDirectory

    init(view: CurrentView, network: PeerNetwork, loop: any EventLoop) {
        let configuration = view.now.settings
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: loop,
            clientID: "apus-repair-\(configuration.nodeID)", resetsAtClose: false)
    }

    /// Calls `answer` once, on the loop, with whole batches from the one that holds `offset` on, and maybe a
    /// part of another; or with the reason why there are none.
    func read(
        _ partition: Partition, from offset: Offset, at broker: BrokerID,
        byteCount: Int32 = Self.byteCount,
        _ answer: @escaping (Result<Bytes, ReplicaReadError>) -> Void
    ) {
        guard let link = peers.link(to: broker) else {
            return answer(.failure(ReplicaReadError(reason: "it has no address")))
        }
        // Before version 11 only leaders answer.
        let versions = 11...FetchRequest.versions.upperBound
        let request = request(partition, offset, byteCount)
        link.call(request, within: Self.milliseconds, in: versions) { result in
            peers.close()
            answer(
                result.mapError { ReplicaReadError(reason: "\($0)") }.flatMap(Self.records))
        }
    }

    /// Calls `answer` once, on the loop.
    func holdings(
        of partition: Partition, at broker: BrokerID,
        _ answer: @escaping (Result<ReplicaHoldings, ReplicaReadError>) -> Void
    ) {
        let finish = { (result: Result<ReplicaHoldings, ReplicaReadError>) in
            peers.close()
            answer(result)
        }
        listOffset(at: -2, of: partition, at: broker, failed: finish) { first in
            listOffset(at: -1, of: partition, at: broker, failed: finish) { last in
                let offsets = Offset(first.offset)..<Offset(max(first.offset, last.offset))
                finish(.success(ReplicaHoldings(offsets, gaps: first.gaps)))
            }
        }
    }

    private func listOffset(
        at time: Int64, of partition: Partition, at broker: BrokerID,
        failed: @escaping (Result<ReplicaHoldings, ReplicaReadError>) -> Void,
        then: @escaping (ListOffsetsResponse.ListOffsetsPartitionResponse) -> Void
    ) {
        guard let link = peers.link(to: broker) else {
            return failed(.failure(ReplicaReadError(reason: "it has no address")))
        }
        var part = ListOffsetsRequest.ListOffsetsPartition()
        (part.partitionIndex, part.timestamp) = (partition.id.partition.rawValue, time)
        part.currentLeaderEpoch = partition.generation.leaderEpoch.rawValue
        var request = ListOffsetsRequest()
        request.replicaId = ListOffsetsRequest.debuggingReplicaID
        var topic = ListOffsetsRequest.ListOffsetsTopic()
        (topic.name, topic.partitions) = (partition.id.topic, [part])
        request.topics = [topic]
        link.call(request, within: Self.offsetMilliseconds) { result in
            switch result.map({ $0.topics.first?.partitions.first }) {
            case .success(let found?) where found.errorCode != 0:
                failed(.failure(ReplicaReadError(code: found.errorCode)))
            case .success(let found?) where found.offset >= 0: then(found)
            case .success: failed(.failure(ReplicaReadError(reason: "it gave no offset")))
            case .failure(let error): failed(.failure(ReplicaReadError(reason: "\(error)")))
            }
        }
    }

    private func request(_ partition: Partition, _ offset: Offset, _ byteCount: Int32)
        -> FetchRequest
    {
        var part = FetchRequest.FetchPartition()
        part.partition = partition.id.partition.rawValue
        part.currentLeaderEpoch = partition.generation.leaderEpoch.rawValue
        part.fetchOffset = offset.rawValue
        part.partitionMaxBytes = byteCount
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.topicId) = (partition.id.topic, partition.topicID)
        topic.partitions = [part]
        var request = FetchRequest()
        request.maxBytes = byteCount
        (request.minBytes, request.maxWaitMs) = (1, Self.waitMilliseconds)
        request.topics = [topic]
        return request
    }

    private static func records(_ response: FetchResponse) -> Result<Bytes, ReplicaReadError> {
        let part = response.responses.first?.partitions.first
        let code = response.errorCode != 0 ? response.errorCode : part?.errorCode ?? 0
        if code != 0 { return .failure(ReplicaReadError(code: code)) }
        guard case .bytes(let records)? = part?.records, !records.isEmpty else {
            return .failure(ReplicaReadError(reason: "it has no records there"))
        }
        return .success(records)
    }
}

/// Why another broker gave no records.
struct ReplicaReadError: Error, Sendable, CustomStringConvertible {
    let reason: String
    /// This broker may follow the topic, but not read it as a consumer.
    var isDenial = false
    var description: String { reason }
}

extension ReplicaReadError {
    fileprivate init(code: Int16) {
        let known = ErrorCode(rawValue: code)
        self.init(
            reason: "it returned \(known?.name ?? "error \(code)")",
            isDenial: known == .topicAuthorizationFailed)
    }
}
