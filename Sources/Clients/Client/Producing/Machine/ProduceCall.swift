internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A Produce request that the machine wants sent. It has at most one batch of each partition.
struct ProduceCall: Sendable {
    struct Part: Sendable {
        let batch: ProducerBatch
        let partition: TopicPartition
        let topicID: TopicID
        let author: RecordBatchBuilder.Producer
    }

    let id: Int
    let broker: BrokerID
    let parts: [Part]
    let acks: Int16
    let transactionalID: String?
    let highestVersion: Int16
    /// When the last of its batches times out.
    let deadline: MonotonicTime

    /// Compresses the batches and computes their checksums, so it is called outside the lock.
    func request(timeoutMilliseconds: Int32) throws(ClientError) -> ProduceRequest {
        var request = ProduceRequest()
        request.transactionalId = transactionalID
        request.acks = acks
        request.timeoutMs = timeoutMilliseconds
        var places: [ExactString: Int] = [:]
        for part in parts {
            var data = ProduceRequest.PartitionProduceData()
            data.index = part.partition.partition.rawValue
            do { data.records = .bytes(try part.batch.encode(as: part.author)) } catch {
                throw .invalid("a batch cannot be compressed: \(error)")
            }
            let place = places[part.partition.topic] ?? request.topicData.count
            if place == request.topicData.count {
                places[part.partition.topic] = place
                var topic = ProduceRequest.TopicProduceData()
                (topic.name, topic.topicId) = (part.partition.topic, part.topicID)
                request.topicData.append(topic)
            }
            request.topicData[place].partitionData.append(data)
        }
        return request
    }
}

/// What became of a `ProduceCall`.
enum ProduceReply: Sendable {
    case response(ProduceResponse)
    /// The request has left, and has no response (`acks=0`).
    case posted
    /// No byte of the request has left.
    case notSent(ClientError)
    /// The broker may have received the request.
    case unanswered(ClientError)
}

extension ErrorCode {
    /// Whether a broker returns this for a batch only before appending it. NOT_LEADER_OR_FOLLOWER is
    /// not among these: a leader that is replaced while it waits for its followers returns it too.
    var precedesAppend: Bool {
        switch self {
        case .corruptMessage, .unknownTopicOrPartition, .leaderNotAvailable, .messageTooLarge,
            .coordinatorLoadInProgress, .coordinatorNotAvailable, .notCoordinator,
            .invalidTopicException, .recordListTooLarge, .notEnoughReplicas, .invalidRequiredAcks,
            .topicAuthorizationFailed, .clusterAuthorizationFailed, .invalidTimestamp,
            .unsupportedVersion, .unsupportedForMessageFormat, .policyViolation,
            .outOfOrderSequenceNumber, .invalidProducerEpoch, .invalidTxnState,
            .invalidProducerIdMapping, .concurrentTransactions,
            .transactionalIdAuthorizationFailed, .unknownProducerId, .unsupportedCompressionType,
            .invalidRecord, .producerFenced, .unknownTopicId, .transactionAbortable:
            true
        default: false
        }
    }
}
