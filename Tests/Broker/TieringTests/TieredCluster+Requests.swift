import ApusMetadata
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusReplication
@testable import ApusServer

/// A batch of one record. Its value and its timestamp go by the number.
func batch(_ number: Int, producer: Int64? = nil, sequence: Int32 = 0, inTransaction: Bool = false)
    throws -> Bytes
{
    let writer = producer.map {
        RecordBatchBuilder.Producer(
            id: ProducerID($0), epoch: ProducerEpoch(0), baseSequence: sequence)
    }
    var builder = RecordBatchBuilder(producer: writer ?? .none, isTransactional: inTransaction)
    builder.append(timestamp: Timestamp(time(of: number)), key: nil, value: Bytes("\(number)"))
    return try builder.build()
}

func time(of number: Int) -> Int64 { 1_700_000_000_000 + 10 * Int64(number) }

extension TieredCluster {
    func send<Request: RequestMessage>(_ request: Request, _ version: Int16, to id: Int = 1)
        async throws -> Request.Response
    {
        try await node(id).calls.send(request, version: version, affinity: 0)
    }

    /// Returns the refusal's text, or nil once the first replica leads.
    @discardableResult
    func create(
        _ name: String, _ settings: [String: String] = [:], partitions: Int32 = 1,
        on replicas: [Int32] = [1]
    ) async throws -> String? {
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = (name, -1, -1)
        topic.assignments = Array(0..<partitions).messages {
            ($0.partitionIndex, $0.brokerIds) = ($1, replicas)
        }
        let all = settings.merging(["internal.segment.bytes": "500"]) { first, _ in first }
        topic.configs = Array(all).messages { ($0.name, $0.value) = ($1.key, $1.value) }
        var request = CreateTopicsRequest()
        (request.topics, request.timeoutMs) = ([topic], HangDeadline.requestMilliseconds)
        let result = try await send(request, 7).topics[0]
        if result.errorCode != 0 { return result.errorMessage }
        try await retry(until: "\(name) has a leader") {
            try view(Int(replicas[0])).partition(name, partitions - 1).isLeading
        }
        return nil
    }

    /// Returns the refusal's text.
    @discardableResult
    func set(_ settings: [String: String], of name: String, _ type: ConfigResourceType = .topic)
        async throws -> String?
    {
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = (type.rawValue, name)
        resource.configs = Array(settings).messages { ($0.name, $0.value) = ($1.key, $1.value) }
        let request = IncrementalAlterConfigsRequest.with { $0.resources = [resource] }
        let result = try await send(request, 1).responses[0]
        return result.errorCode == 0 ? nil : result.errorMessage
    }

    @discardableResult
    func produce(_ batch: Bytes, to topic: String, _ index: Int32 = 0, on id: Int = 1) async throws
        -> ProduceResponse.PartitionProduceResponse
    {
        var data = ProduceRequest.TopicProduceData()
        (data.name, data.partitionData) = (topic, [.init()])
        (data.partitionData[0].index, data.partitionData[0].records) = (index, .bytes(batch))
        var request = ProduceRequest()
        (request.acks, request.timeoutMs) = (-1, HangDeadline.requestMilliseconds)
        (request.transactionalId, request.topicData) = ("x", [data])
        return try await send(request, 9, to: id).responses[0].partitionResponses[0]
    }

    func write(_ numbers: Range<Int>, to topic: String, _ index: Int32 = 0, on id: Int = 1)
        async throws
    {
        for number in numbers {
            let code = try await produce(batch(number), to: topic, index, on: id).errorCode
            if code != 0 { throw Failure(text: "record \(number) was refused: \(code)") }
        }
    }

    func endTransaction(of producer: Int64, in topic: String, commits: Bool, on id: Int = 1)
        async throws
    {
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        (marker.producerId, marker.transactionResult, marker.topics) = (
            producer, commits, [.init()]
        )
        (marker.topics[0].name, marker.topics[0].partitionIndexes) = (topic, [0])
        let response = try await send(
            WriteTxnMarkersRequest.with { $0.markers = [marker] }, 1, to: id)
        #expect(response.markers[0].topics[0].partitions[0].errorCode == 0)
    }

    func fetch(
        _ places: [(topic: String, index: Int32, offset: Int64)], committed: Bool = false,
        wait: Int32 = HangDeadline.requestMilliseconds, maxBytes: Int32 = 1 << 20, on id: Int = 1
    ) async throws -> [FetchResponse.PartitionData] {
        var request = FetchRequest()
        (request.minBytes, request.maxBytes, request.maxWaitMs) = (1, maxBytes, wait)
        request.isolationLevel = committed ? 1 : 0
        request.topics = places.messages { topic, place in
            (topic.topic, topic.partitions) = (place.topic, [.init()])
            (topic.partitions[0].partition, topic.partitions[0].fetchOffset) = (
                place.index, place.offset
            )
            topic.partitions[0].partitionMaxBytes = 300
        }
        return try await send(request, 12, to: id).responses.flatMap(\.partitions)
    }

    /// The numbers of the records from the offset to the end that a consumer sees.
    func read(_ topic: String, from start: Int64 = 0, committed: Bool = false, on id: Int = 1)
        async throws -> [Int]
    {
        let end = try await offset(at: -1, of: topic, committed: committed, on: id)
        var (next, numbers) = (start, [Int]())
        while next < end {
            let data = try await fetch([(topic, 0, next)], committed: committed, on: id)[0]
            guard data.errorCode == 0 else { throw Failure(text: "\(data.errorCode) at \(next)") }
            var aborted = AbortedTransactions(
                (data.abortedTransactions ?? []).map {
                    (ProducerID($0.producerId), Offset($0.firstOffset))
                })
            var batches = RecordBatches(data.bytes)
            while let batch = try batches.next() {
                next = batch.header.nextOffset.rawValue
                guard try aborted.admits(batch), !batch.header.attributes.isControl else {
                    continue
                }
                var records = try batch.records(decompressionLimit: 1 << 20)
                numbers += try records.rest().compactMap { $0.value?.text.flatMap { Int($0) } }
            }
        }
        return numbers
    }

    func offset(at time: Int64, of topic: String, committed: Bool = false, on id: Int = 1)
        async throws -> Int64
    {
        var request = ListOffsetsRequest()
        (request.replicaId, request.isolationLevel) = (-1, committed ? 1 : 0)
        (request.timeoutMs, request.topics) = (HangDeadline.requestMilliseconds, [.init()])
        (request.topics[0].name, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].timestamp = time
        let found = try await send(request, 11, to: id).topics[0].partitions[0]
        guard found.errorCode == 0 else { throw Failure(text: "ListOffsets: \(found.errorCode)") }
        return found.offset
    }

    func deleteRecords(of topic: String, before offset: Int64) async throws {
        var request = DeleteRecordsRequest()
        (request.timeoutMs, request.topics) = (HangDeadline.requestMilliseconds, [.init()])
        (request.topics[0].name, request.topics[0].partitions) = (topic, [.init()])
        request.topics[0].partitions[0].offset = offset
        let result = try await send(request, 2).topics[0].partitions[0]
        #expect(result.errorCode == 0 && result.lowWatermark == offset)
    }
}

extension FetchResponse.PartitionData {
    var bytes: Bytes { if case .bytes(let bytes)? = records { bytes } else { .empty } }
}
