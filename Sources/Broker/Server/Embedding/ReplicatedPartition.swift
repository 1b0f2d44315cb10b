internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
public import LogCore

/// A partition as one node of its cluster sees it. The leader appends to it, and every replica can follow it.
///
/// Its calls use no socket, but the same code as those of Kafka clients: records are checked against the
/// topic's settings, replicated, and counted in the metrics. ACLs and quotas do not apply.
public struct ReplicatedPartition: Sendable {
    /// What an append waits for.
    public struct Acks: Sendable, Hashable {
        fileprivate let rawValue: Int16

        /// The records are on every in-sync replica, as with Kafka's `acks=all`.
        public static let all = Acks(rawValue: -1)
        /// The records are in the leader's log, as with `acks=1`. They are lost if the leader fails
        /// before they are replicated.
        public static let leader = Acks(rawValue: 1)
    }

    /// The topic's name.
    public let topic: String
    /// The partition's number.
    public let index: Int
    let node: Node
    /// A topic that is created again under the same name is a different one.
    let topicID: TopicID

    /// The id of the node that leads the partition, as far as this node knows. It is nil while there is
    /// no leader, and after this node has stopped.
    public var leader: Int? {
        guard let leader = try? image.leader, leader != .none else { return nil }
        return Int(leader.rawValue)
    }

    /// The ids of the nodes that have all committed records, as far as this node knows.
    public var inSyncReplicas: [Int] { (try? image.isr)?.map { Int($0.rawValue) } ?? [] }

    /// Appends one record. See `append(_:acks:)`.
    @discardableResult
    public nonisolated(nonsending) func append(
        _ value: RecordBytes?, key: RecordBytes? = nil, headers: [LogHeader] = [], acks: Acks = .all
    ) async throws -> Appended {
        try await append([NewRecord(value, key: key, headers: headers)], acks: acks)
    }

    /// Appends records as one batch: all of them or none, with no other record between them. It returns when
    /// `acks` is met, so a writer cannot get ahead of the replicas. Several tasks may append at once,
    /// and the partition gets their records in the order of the calls.
    ///
    /// The batch may have at most the topic's `max.message.bytes`.
    ///
    /// - Throws: `notLeader`, `notEnoughReplicas`, `timedOut`, `storage`, `stopped`, `failed` or
    ///   `CancellationError`, after which the records may or may not be in the partition. After
    ///   `invalidRecords` they are not.
    @discardableResult
    public nonisolated(nonsending) func append(_ records: [NewRecord], acks: Acks = .all)
        async throws -> Appended
    {
        if records.isEmpty { throw NodeError(.invalidRecords, "there are no records to append") }
        guard Int(try image.leader.rawValue) == node.id else { throw notLeader }
        let now = PosixClock().wall()
        var data = ProduceRequest.PartitionProduceData()
        data.index = Int32(index)
        do throws(LogStoreError) {
            data.records = .bytes(try BatchEncoder.batch(of: records, topic: topic, now: now))
        } catch {
            throw NodeError(.invalidRecords, "\(error)")
        }
        var named = ProduceRequest.TopicProduceData()
        (named.topicId, named.partitionData) = (topicID, [data])
        var request = ProduceRequest()
        (request.acks, request.topicData) = (acks.rawValue, [named])
        request.timeoutMs = node.timeoutMilliseconds
        let response = try await node.calls.send(
            request, version: 13, affinity: index, inOrderOf: name)
        let result = try Self.only(response.responses.first?.partitionResponses)
        guard result.errorCode == 0 else {
            let error = NodeError(response: result.errorCode, result.errorMessage)
            throw error.code == .notLeader ? notLeader : error
        }
        return Appended(
            partition: index, offsets: result.baseOffset..<result.baseOffset + Int64(records.count),
            timestamp: result.logAppendTimeMs >= 0 ? result.logAppendTimeMs : now.rawValue)
    }

    /// The committed records from `position` on, and then each new one. It works on any node with a replica,
    /// and continues when the leader changes.
    public func follow(from position: ReadPosition = .latest) -> Records {
        Records(partition: self, position: position)
    }

    /// What this node's metadata says of the partition.
    var image: PartitionImage {
        get throws(NodeError) {
            let known = try node.calls.broker.view.now.image.topic(topicID)
            guard let image = known?[PartitionIndex(Int32(index))] else {
                throw NodeError(.unknownPartition, "the topic \(topic) was deleted")
            }
            return image
        }
    }

    var name: String { "\(topic)-\(index)" }

    private var notLeader: NodeError {
        let other = leader.flatMap { $0 == node.id ? nil : $0 }
        var error = NodeError(
            .notLeader,
            "node \(node.id) does not lead \(name)" + (other.map { "; node \($0) does" } ?? ""))
        error.leader = other
        return error
    }

    func send<Request: RequestMessage>(
        _ request: Request, version: Int16
    ) async throws -> Request.Response {
        try await node.calls.send(request, version: version, affinity: index)
    }

    /// The one partition of a response.
    static func only<Part>(_ parts: [Part]?) throws(NodeError) -> Part {
        guard let part = parts?.first else {
            throw NodeError(.rejected, "the node's response names no partition")
        }
        return part
    }
}
