import ApusNetworking
import ApusPrimitives
import ApusRecordFormat
import ApusSimulation
import ApusWireProtocol

/// The data of a `ModelBroker`, and its responses to readers and writers.
///
/// Topic "t" has the records of `offsets`, one for each fetch. The group has committed the first of
/// them in an earlier leader epoch. What is written is kept apart, in `written`.
final class ModelLog {
    static let offsets: Range<Int64> = 2..<6
    static let topicID = UUID128(high: 7, low: 1)

    let release: Release
    let agenda: Agenda
    /// Keeps a program at work until the fault is over.
    var holdsLastRecord = false
    /// It follows the offset in each value that is read.
    var padding = ""
    /// Set by a fetch that has found nothing, whose response has to wait.
    var isIdle = false
    /// Whether a record has been read or written.
    var hasMoved = false
    /// The values, without those of open and aborted transactions.
    var written: [String] = []
    var committed = offsets.lowerBound
    var generation: Int32 = 0
    var accepted: Set<Int64> = []
    /// When the lock of each acquired record ends.
    var locks: [Int64: MonotonicTime] = [:]
    var epoch: Int16 = 0
    var transaction: (values: [String], offset: Int64?) = ([], nil)
    private var sequences: [Int16: Int32] = [:]

    init(_ release: Release, _ agenda: Agenda) { (self.release, self.agenda) = (release, agenda) }

    var readable: Range<Int64> { Self.offsets.dropLast(holdsLastRecord ? 1 : 0) }

    func respond(to request: any RequestMessage, version: Int16, _ codes: ResponseCodes) throws
        -> any ResponseMessage
    {
        switch request {
        case is ApiVersionsRequest: return apiVersions(codes.whole)
        case is SaslHandshakeRequest:
            return make { ($0.errorCode, $0.mechanisms) = (codes.whole, ["PLAIN"]) }
                as SaslHandshakeResponse
        case is SaslAuthenticateRequest:
            return make { $0.errorCode = codes.whole } as SaslAuthenticateResponse
        case let request as MetadataRequest: return metadata(request, version, codes)
        case let request as FindCoordinatorRequest: return coordinator(request, codes.part)
        case let request as ProduceRequest: return try produce(request, codes.part)
        case let request as FetchRequest: return try fetch(request, codes)
        case let request as ListOffsetsRequest: return listOffsets(request, codes.part)
        case is OffsetForLeaderEpochRequest: return epochEnd(codes.part)
        default:
            guard
                let response = try group(request, codes) ?? share(request, codes)
                    ?? transact(request, codes) ?? Self.administer(request, codes)
            else { throw ModelBroker.HangUp() }
            return response
        }
    }

    func apiVersions(_ code: Int16) -> ApiVersionsResponse {
        var response = ApiVersionsResponse()
        response.errorCode = code
        response.apiKeys = APIKey.allCases.compactMap { key in
            release.versions(of: key).map { range in
                make {
                    $0.apiKey = key.rawValue
                    ($0.minVersion, $0.maxVersion) = (range.lowerBound, range.upperBound)
                }
            }
        }
        if release == .newest {
            response.finalizedFeatures = [
                make { ($0.name, $0.maxVersionLevel) = ("transaction.version", 2) }
            ]
        }
        return response
    }

    private func metadata(_ request: MetadataRequest, _ version: Int16, _ codes: ResponseCodes)
        -> MetadataResponse
    {
        var response = MetadataResponse()
        if version >= 13 { response.errorCode = codes.whole }
        if response.errorCode != 0 { return response }
        response.brokers = [make { ($0.nodeId, $0.host, $0.port) = (1, "broker", 9092) }]
        (response.clusterId, response.controllerId) = ("model", 1)
        response.topics = (request.topics ?? []).map { asked in
            make { topic in
                (topic.name, topic.errorCode) = (asked.name, codes.part)
                if codes.isRefused { return }
                topic.topicId = Self.topicID
                topic.partitions = [make { ($0.leaderId, $0.leaderEpoch) = (1, 1) }]
            }
        }
        return response
    }

    private func coordinator(_ request: FindCoordinatorRequest, _ code: Int16)
        -> FindCoordinatorResponse
    {
        let node: (Int32, String, Int32) = code == 0 ? (1, "broker", 9092) : (-1, "", -1)
        var response = FindCoordinatorResponse()
        response.errorCode = code
        (response.nodeId, response.host, response.port) = node
        response.coordinators = request.coordinatorKeys.map { key in
            make {
                ($0.key, $0.errorCode) = (key, code)
                ($0.nodeId, $0.host, $0.port) = node
            }
        }
        return response
    }

    // MARK: Partitions

    private func produce(_ request: ProduceRequest, _ code: Int16) throws -> ProduceResponse {
        var response = ProduceResponse()
        for topic in request.topicData {
            var result = code
            if code == 0 || code == ErrorCode.duplicateSequenceNumber.rawValue,
                case .bytes(let bytes)? = topic.partitionData.first?.records,
                try !append(RecordBatch(atFrontOf: bytes), request.transactionalId != nil)
            {
                result = ErrorCode.outOfOrderSequenceNumber.rawValue
            }
            response.responses.append(
                make {
                    ($0.name, $0.topicId) = (topic.name, topic.topicId)
                    $0.partitionResponses = [make { $0.errorCode = result }]
                })
        }
        return response
    }

    /// Returns false if the batch leaves a gap in its producer's sequence.
    private func append(_ batch: RecordBatch, _ isTransactional: Bool) throws -> Bool {
        let (epoch, sequence) = (batch.header.producerEpoch.rawValue, batch.header.baseSequence)
        let expected = sequences[epoch] ?? 0
        guard sequence == expected else { return sequence < expected }
        var records = try batch.records(decompressionLimit: 1 << 20)
        while let record = try records.next() {
            let value = record.value?.text ?? ""
            if isTransactional { transaction.values.append(value) } else { written.append(value) }
            sequences[epoch, default: 0] += 1
        }
        hasMoved = true
        return true
    }

    func batch(at offset: Int64) throws -> Bytes {
        var builder = RecordBatchBuilder()
        builder.append(timestamp: Timestamp(1), key: nil, value: Bytes("\(offset)" + padding))
        var batch = try RecordBatch(atFrontOf: try builder.build())
        batch.stamp(baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(1))
        hasMoved = true
        return batch.bytes
    }

    /// Without sessions, so each request lists the partition.
    private func fetch(_ request: FetchRequest, _ codes: ResponseCodes) throws -> FetchResponse {
        var response = FetchResponse()
        response.errorCode = codes.whole
        guard response.errorCode == 0, let offset = request.topics.first?.partitions[0].fetchOffset
        else { return response }
        var part = FetchResponse.PartitionData()
        (part.errorCode, part.highWatermark) = (codes.part, Self.offsets.upperBound)
        isIdle = !readable.contains(offset)
        if part.errorCode == 0, !isIdle { part.records = .bytes(try batch(at: offset)) }
        response.responses = [
            make { ($0.topic, $0.topicId, $0.partitions) = ("t", Self.topicID, [part]) }
        ]
        return response
    }

    private func listOffsets(_ request: ListOffsetsRequest, _ code: Int16) -> ListOffsetsResponse {
        let isEarliest = request.topics.first?.partitions.first?.timestamp == -2
        let offset = isEarliest ? Self.offsets.lowerBound : Self.offsets.upperBound
        var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
        topic.name = "t"
        topic.partitions = [make { ($0.errorCode, $0.offset) = (code, code == 0 ? offset : -1) }]
        return make { $0.topics = [topic] }
    }

    private func epochEnd(_ code: Int16) -> OffsetForLeaderEpochResponse {
        var part = OffsetForLeaderEpochResponse.EpochEndOffset()
        part.errorCode = code
        if code == 0 { (part.leaderEpoch, part.endOffset) = (0, Self.offsets.upperBound) }
        return make { $0.topics = [make { ($0.topic, $0.partitions) = ("t", [part]) }] }
    }
}
