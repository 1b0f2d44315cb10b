internal import ApusPrimitives
internal import ApusWireProtocol

/// A member of a share group that reads partition 0 of one topic, and acknowledges everything with its next fetch.
struct ShareWorker: Sendable {
    private static let version: Int16 = 1
    private static let groupResource: Int8 = 32
    private static let accept: Int8 = 1
    private static let release: Int8 = 2

    private let group: String
    private let id = UUID128.random(PosixRandom()).description
    private var epoch: Int32 = 0
    private var topicID: UUID128?

    /// Creates a group that starts at the earliest offset, and returns when every member has the partition.
    static func join(
        _ count: Int, group: String, topic: String, by client: KafkaClient
    ) throws(BenchmarkFailed) -> [Self] {
        var setting = IncrementalAlterConfigsRequest.AlterableConfig()
        (setting.name, setting.value) = ("share.auto.offset.reset", "earliest")
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName, resource.configs) = (
            groupResource, group, [setting]
        )
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        let response = try client.call(request, version: 1)
        guard response.responses.first?.errorCode == 0 else {
            throw BenchmarkFailed("the group's setting was refused: \(response)")
        }
        var workers = (0..<count).map { _ in Self(group: group) }
        let deadline = monotonicSeconds() + 120
        while workers.contains(where: { $0.topicID == nil }) {
            guard monotonicSeconds() < deadline else {
                throw BenchmarkFailed("the group does not settle")
            }
            for index in workers.indices { try workers[index].heartbeat(topic, by: client) }
            pause(milliseconds: 20)
        }
        return workers
    }

    private init(group: String) { self.group = group }

    private mutating func heartbeat(_ topic: String, by client: KafkaClient) throws(BenchmarkFailed)
    {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, id, epoch)
        request.subscribedTopicNames = [topic]
        let response = try client.call(request, version: Self.version)
        if KafkaClient.notYet.contains(response.errorCode) { return }
        guard response.errorCode == 0 else { throw BenchmarkFailed("a heartbeat: \(response)") }
        epoch = response.memberEpoch
        topicID = response.assignment?.topicPartitions.first?.topicId
    }

    /// Fetches `batch` records at a time in a new session.
    ///
    /// - Parameters:
    ///   - retries: whether every tenth record is released once.
    ///   - goesOn: gets the number of records whose acceptance a response has confirmed.
    func work(
        by client: KafkaClient, batch: Int, retries: Bool, while goesOn: (Int) -> Bool
    ) throws(BenchmarkFailed) {
        var topic = ShareFetchRequest.FetchTopic()
        (topic.topicId, topic.partitions) = (topicID ?? .zero, [ShareFetchRequest.FetchPartition()])
        var request = ShareFetchRequest()
        (request.groupId, request.memberId) = (group, id)
        // A short wait, because the last fetch finds nothing and confirms acceptances.
        (request.maxWaitMs, request.minBytes, request.maxBytes) = (20, 1, 50 << 20)
        (request.maxRecords, request.batchSize) = (Int32(batch), Int32(batch))
        let mostDeliveries: Int16 = retries ? 2 : 1
        var held: [ShareFetchResponse.AcquiredRecords] = []
        while true {
            var acceptedCount = 0
            topic.partitions[0].acknowledgementBatches = held.map { range in
                var acknowledged = ShareFetchRequest.AcknowledgementBatch()
                let (first, last) = (range.firstOffset, range.lastOffset)
                (acknowledged.firstOffset, acknowledged.lastOffset) = (first, last)
                var types = [Self.accept]
                if retries, range.deliveryCount == 1 {
                    types = (first...last).map { $0 % 10 == 0 ? Self.release : Self.accept }
                }
                acknowledged.acknowledgeTypes = types
                acceptedCount += Int(last - first) + 1 - types.count { $0 == Self.release }
                return acknowledged
            }
            request.topics = [topic]
            let response = try client.call(request, version: Self.version)
            let part = response.responses.first?.partitions.first ?? .init()
            let codes = [response.errorCode, part.errorCode, part.acknowledgeErrorCode]
            guard codes == [0, 0, 0],
                part.acquiredRecords.allSatisfy({ $0.deliveryCount <= mostDeliveries })
            else {
                throw BenchmarkFailed("a share fetch: errors \(codes), \(part.acquiredRecords)")
            }
            guard goesOn(acceptedCount) else { return }
            held = part.acquiredRecords
            request.shareSessionEpoch += 1
        }
    }
}
