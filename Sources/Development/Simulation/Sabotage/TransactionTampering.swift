internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// A transaction ends without another epoch for the next one: a late request of the last is taken for one of
/// the next.
final class KeptEpoch: Tampering {
    private static let before: Int16 = 4

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard let end = try request.read(EndTxnRequest.self), request.head.apiVersion > Self.before
        else { return .pass(request.frame) }
        return .pass(request.of(EndTxnRequest.apiKey, Self.before).frame(of: end))
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard let end = try request.read(EndTxnRequest.self), request.head.apiVersion > Self.before,
            var answer = try request.of(EndTxnRequest.apiKey, Self.before)
                .read(EndTxnResponse.self, in: payloads)
        else { return payloads }
        (answer.producerId, answer.producerEpoch) = (end.producerId, end.producerEpoch)
        return [.bytes(request.frame(of: answer))]
    }
}

/// Markers that another node asks for are written a moment after it has heard that they are.
final class LateMarkers: Tampering {
    private static let delayMilliseconds: Int64 = 300

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard let markers = try request.read(WriteTxnMarkersRequest.self) else {
            return .pass(request.frame)
        }
        return .answer(
            request.frame(of: Self.success(markers)), pass: request.frame,
            after: Self.delayMilliseconds)
    }

    private static func success(_ request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
        var response = WriteTxnMarkersResponse()
        for marker in request.markers {
            var result = WriteTxnMarkersResponse.WritableTxnMarkerResult()
            result.producerId = marker.producerId
            for topic in marker.topics {
                var entry = WriteTxnMarkersResponse.WritableTxnMarkerTopicResult()
                entry.name = topic.name
                for index in topic.partitionIndexes {
                    var part = WriteTxnMarkersResponse.WritableTxnMarkerPartitionResult()
                    part.partitionIndex = index
                    entry.partitions.append(part)
                }
                result.topics.append(entry)
            }
            response.markers.append(result)
        }
        return response
    }
}

/// Followers are told that nothing is known of transactional ids: who coordinates them next has forgotten
/// them.
final class ForgottenTransactions: Tampering {
    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard let fetch = try request.read(FetchRequest.self),
            max(fetch.replicaId, fetch.replicaState.replicaId) >= 0
        else { return payloads }
        return try request.rewrite(FetchResponse.self, payloads) { response in
            for topic in response.responses.indices {
                for index in response.responses[topic].partitions.indices {
                    guard
                        case .bytes(let bytes)? = response.responses[topic].partitions[index]
                            .records
                    else { continue }
                    response.responses[topic].partitions[index].records = .bytes(
                        Self.forgetful(bytes))
                }
            }
        }
    }

    private static func forgetful(_ bytes: Bytes) -> Bytes {
        var batches = RecordBatches(bytes)
        var result: [UInt8] = []
        while let batch = try? batches.next() {
            result += (forgetful(batch) ?? batch.bytes).array
        }
        return Bytes(result)
    }

    /// nil where the batch is none of a coordinator of transactions.
    private static func forgetful(_ batch: RecordBatch) -> Bytes? {
        guard !batch.header.attributes.isControl, !batch.header.attributes.isTransactional,
            var records = try? batch.records(decompressionLimit: 1 << 20)
        else { return nil }
        var builder = RecordBatchBuilder(
            baseOffset: batch.header.baseOffset, leaderEpoch: batch.header.partitionLeaderEpoch)
        while let record = try? records.next() {
            // A version and a string's length come before the id.
            guard let key = record.key, key.count > 4,
                key.slice(4..<key.count).text?.hasPrefix(WorkerID.prefix) == true
            else { return nil }
            builder.append(timestamp: record.timestamp, key: key, value: nil)
        }
        return try? builder.build()
    }
}

/// Readers of committed records get all that is there.
final class UncommittedReads: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var fetch = try request.read(FetchRequest.self), fetch.isolationLevel == 1 else {
            return .pass(request.frame)
        }
        fetch.isolationLevel = 0
        return .pass(request.frame(of: fetch))
    }
}

/// Offsets count at once, whatever becomes of their transaction.
final class OffsetsOutside: Tampering {
    private static let version: Int16 = 8

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard let commit = try request.read(TxnOffsetCommitRequest.self) else {
            return .pass(request.frame)
        }
        var outside = OffsetCommitRequest()
        outside.groupId = commit.groupId
        outside.topics = commit.topics.map { topic in
            var entry = OffsetCommitRequest.OffsetCommitRequestTopic()
            entry.name = topic.name
            entry.partitions = topic.partitions.map { partition in
                var part = OffsetCommitRequest.OffsetCommitRequestPartition()
                part.partitionIndex = partition.partitionIndex
                part.committedOffset = partition.committedOffset
                return part
            }
            return entry
        }
        return .pass(request.of(OffsetCommitRequest.apiKey, Self.version).frame(of: outside))
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        guard request.head.apiKey == TxnOffsetCommitRequest.apiKey,
            let outside = try request.of(OffsetCommitRequest.apiKey, Self.version)
                .read(OffsetCommitResponse.self, in: payloads)
        else { return payloads }
        var answer = TxnOffsetCommitResponse()
        answer.topics = outside.topics.map { topic in
            var entry = TxnOffsetCommitResponse.TxnOffsetCommitResponseTopic()
            entry.name = topic.name
            entry.partitions = topic.partitions.map { partition in
                var part = TxnOffsetCommitResponse.TxnOffsetCommitResponsePartition()
                (part.partitionIndex, part.errorCode) = (
                    partition.partitionIndex, partition.errorCode
                )
                return part
            }
            return entry
        }
        return [.bytes(request.frame(of: answer))]
    }
}
