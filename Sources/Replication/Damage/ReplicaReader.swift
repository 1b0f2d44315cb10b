internal import ApusConnections
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings
internal import ApusWireProtocol

/// Reads records of a partition as another broker has them: as consumers do, so up to what that one
/// knows to be committed. One read at a time, on one loop.
struct ReplicaReader {
    /// Bytes asked for: more than any damage that can be mended.
    private static let byteCount: Int32 = 4 << 20
    private static let milliseconds: Int64 = 30_000
    /// The other broker may have to get the records from the bucket, and a fetch that does not wait gets none.
    private static let waitMilliseconds: Int32 = 2000

    private let peers: PeerDirectory

    init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork,
        loop: any EventLoop
    ) {
        peers = PeerDirectory(
            view: view, listener: configuration.interBrokerListenerName, network: network,
            loop: loop,
            clientID: "apus-repair-\(configuration.nodeID)", resetsAtClose: false)
    }

    /// Calls `answer` once, on the loop, with whole batches from the one that holds `offset` on, and maybe a
    /// part of another; or with the reason why there are none.
    func read(
        _ partition: Partition, from offset: Offset, at broker: BrokerID,
        _ answer: @escaping (Result<Bytes, ReplicaReadError>) -> Void
    ) {
        guard let link = peers.link(to: broker) else {
            return answer(.failure(ReplicaReadError(reason: "it has no address")))
        }
        // Before version 11 only leaders answer.
        let versions = 11...FetchRequest.versions.upperBound
        link.call(request(partition, offset), within: Self.milliseconds, in: versions) { result in
            peers.close()
            answer(
                result.mapError { ReplicaReadError(reason: "\($0)") }.flatMap(Self.records))
        }
    }

    private func request(_ partition: Partition, _ offset: Offset) -> FetchRequest {
        var part = FetchRequest.FetchPartition()
        part.partition = partition.id.partition.rawValue
        part.currentLeaderEpoch = partition.generation.leaderEpoch.rawValue
        part.fetchOffset = offset.rawValue
        part.partitionMaxBytes = Self.byteCount
        var topic = FetchRequest.FetchTopic()
        (topic.topic, topic.topicId) = (partition.id.topic, partition.topicID)
        topic.partitions = [part]
        var request = FetchRequest()
        request.maxBytes = Self.byteCount
        (request.minBytes, request.maxWaitMs) = (1, Self.waitMilliseconds)
        request.topics = [topic]
        return request
    }

    private static func records(_ response: FetchResponse) -> Result<Bytes, ReplicaReadError> {
        let part = response.responses.first?.partitions.first
        let code = response.errorCode != 0 ? response.errorCode : part?.errorCode ?? 0
        if code != 0 {
            let name = ErrorCode(rawValue: code)?.name ?? "error \(code)"
            return .failure(ReplicaReadError(reason: "it returned \(name)"))
        }
        guard case .bytes(let records)? = part?.records, !records.isEmpty else {
            return .failure(ReplicaReadError(reason: "it has no records there"))
        }
        return .success(records)
    }
}

/// Why another broker gave no records.
struct ReplicaReadError: Error, Sendable, CustomStringConvertible {
    let reason: String
    var description: String { reason }
}
