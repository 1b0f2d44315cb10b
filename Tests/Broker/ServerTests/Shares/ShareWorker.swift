import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

/// A member of share group "g" that speaks to a partition's leader with raw requests. It joins no group: the
/// leader does not check that.
final class ShareWorker {
    let client: TestClient
    let topic: TopicID
    private let member: String
    var version: Int16 = 2
    var partition: Int32 = 0
    var epoch: Int32 = 0

    init(_ member: String, _ client: TestClient, topic: TopicID) {
        self.member = member
        self.client = client
        self.topic = topic
    }

    /// The session's next fetch.
    func request(
        maxWaitMs: Int32 = 0, acknowledging offsets: ClosedRange<Int64>? = nil,
        as types: [Int8] = [1]
    ) -> ShareFetchRequest {
        var request = ShareFetchRequest()
        (request.groupId, request.memberId, request.shareSessionEpoch) = ("g", member, epoch)
        (request.maxWaitMs, request.minBytes) = (maxWaitMs, 1)
        (request.maxRecords, request.batchSize) = (500, 500)
        request.topics = [.init()]
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].partitionIndex = partition
        if let offsets {
            var batch = ShareFetchRequest.AcknowledgementBatch()
            (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
            batch.acknowledgeTypes = types
            request.topics[0].partitions[0].acknowledgementBatches = [batch]
        }
        epoch += 1
        return request
    }

    func call(_ request: ShareFetchRequest) throws -> ShareFetchResponse {
        try client.call(request, version: version)
    }

    /// Waits for records.
    func fetch(_ change: (inout ShareFetchRequest) -> Void = { _ in }) throws -> ShareFetchResponse
    {
        var request = request(maxWaitMs: .max)
        change(&request)
        return try call(request)
    }

    /// Opens the session without waiting, and starts a fetch that does. The result receives its response.
    func park() throws -> () throws -> ShareFetchResponse {
        #expect(try call(request()).acquired == [])
        let correlation = try client.send(request(maxWaitMs: .max), version: version)
        return { [self] in
            try client.receive(ShareFetchRequest.self, version: version, correlation: correlation)
        }
    }

    /// Returns the error of the request or else of the partition.
    func acknowledge(
        _ offsets: ClosedRange<Int64>, as types: [Int8] = [1], closing: Bool = false
    ) throws -> ErrorCode? {
        var request = ShareAcknowledgeRequest()
        (request.groupId, request.memberId) = ("g", member)
        (request.shareSessionEpoch, request.isRenewAck) = (closing ? -1 : epoch, types.contains(4))
        var batch = ShareAcknowledgeRequest.AcknowledgementBatch()
        (batch.firstOffset, batch.lastOffset) = (offsets.lowerBound, offsets.upperBound)
        batch.acknowledgeTypes = types
        request.topics = [.init()]
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].partitionIndex = partition
        request.topics[0].partitions[0].acknowledgementBatches = [batch]
        let response = try client.call(request, version: version)
        if response.errorCode == 0 { epoch += 1 }
        return ErrorCode(
            rawValue: response.responses.first?.partitions[0].errorCode ?? response.errorCode)
    }

    /// The start offset that the share coordinator has.
    static func storedStart(in topic: TopicID, partition: Int32 = 0, through admin: TestClient)
        throws -> Int64
    {
        var request = ReadShareGroupStateSummaryRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].partition = partition
        return try admin.call(request).results[0].partitions[0].startOffset
    }

    /// Initializes the state of a partition, as the group's coordinator would.
    static func initialize(
        _ name: String, partition: Int32 = 0, at start: Int64, stateEpoch: Int32 = 1,
        through admin: TestClient, connect: ((Int) throws -> TestClient)? = nil
    ) throws -> TopicID {
        var metadata = MetadataRequest()
        metadata.topics = nil
        let topic = try #require(try admin.call(metadata).topics.first { $0.name == name }).topicId
        var find = FindCoordinatorRequest()
        (find.keyType, find.coordinatorKeys) = (2, ["g:\(topic):\(partition)"])
        var request = InitializeShareGroupStateRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicId, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].partition = partition
        request.topics[0].partitions[0].stateEpoch = stateEpoch
        request.topics[0].partitions[0].startOffset = start
        try eventually {
            let found = try admin.call(find).coordinators[0]
            guard found.errorCode == 0 else { return false }
            let coordinator = try connect?(Int(found.nodeId)) ?? admin
            return try coordinator.call(request).results[0].partitions[0].errorCode == 0
        }
        return topic
    }
}

extension ShareFetchResponse {
    var onlyPartition: PartitionData? { responses.first?.partitions.first }

    /// As "first-last×count".
    var acquired: [String] {
        (onlyPartition?.acquiredRecords ?? []).map {
            "\($0.firstOffset)-\($0.lastOffset)×\($0.deliveryCount)"
        }
    }

    /// The values that were sent, by offset. Markers are left out.
    func values() throws -> [Int64: String?] {
        guard case .bytes(let bytes)? = onlyPartition?.records else { return [:] }
        var (batches, values) = (RecordBatches(bytes), [Int64: String?]())
        while let batch = try batches.next() {
            if batch.header.attributes.isControl { continue }
            var cursor = try batch.records(decompressionLimit: 1 << 24)
            while let record = try cursor.next() {
                values.updateValue(record.value?.text, forKey: record.offset.rawValue)
            }
        }
        return values
    }
}
