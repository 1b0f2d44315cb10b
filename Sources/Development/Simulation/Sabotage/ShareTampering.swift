internal import ApusPrimitives
internal import ApusWireProtocol

/// A partition's new leader is told the start offset, and nothing of the records after it.
final class ForgottenRanges: Tampering {
    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        try request.rewrite(ReadShareGroupStateResponse.self, payloads) { response in
            for topic in response.results.indices {
                for index in response.results[topic].partitions.indices {
                    response.results[topic].partitions[index].stateBatches = []
                }
            }
        }
    }
}

/// Locks last a third of the time that the group has set, and that its members are told.
final class ShortLocks: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var change = try request.read(IncrementalAlterConfigsRequest.self),
            request.head.clientId == "admin",
            let index = change.resources[0].configs.firstIndex(where: {
                $0.name == "share.record.lock.duration.ms"
            })
        else { return .pass(request.frame) }
        change.resources[0].configs[index].value = "1000"
        return .pass(request.frame(of: change))
    }

    func change(
        _ payloads: [Payload], to request: TamperedRequest
    ) throws(DecodeError) -> [Payload] {
        try request.rewrite(ShareFetchResponse.self, payloads) { $0.acquisitionLockTimeoutMs *= 3 }
    }
}

/// ShareAcknowledge takes one type of acknowledgement for another.
final class MistakenAcknowledgement: Tampering {
    private let meant: AcknowledgeType
    private let taken: AcknowledgeType

    init(_ meant: AcknowledgeType, as taken: AcknowledgeType) {
        (self.meant, self.taken) = (meant, taken)
    }

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var changed = try request.read(ShareAcknowledgeRequest.self), !changed.topics.isEmpty
        else { return .pass(request.frame) }
        changed.topics[0].partitions = changed.topics[0].partitions.map { partition in
            var partition = partition
            for index in partition.acknowledgementBatches.indices {
                let types = partition.acknowledgementBatches[index].acknowledgeTypes
                partition.acknowledgementBatches[index].acknowledgeTypes = types.map {
                    $0 == meant.rawValue ? taken.rawValue : $0
                }
            }
            return partition
        }
        return .pass(request.frame(of: changed))
    }
}

/// One write of another node in so many initializes the share partition again. The two responses have the same form.
final class ResetShareState: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard request.number.isMultiple(of: 10),
            let write = try request.read(WriteShareGroupStateRequest.self),
            let topic = write.topics.first, let written = topic.partitions.first
        else { return .pass(request.frame) }
        var part = InitializeShareGroupStateRequest.PartitionData()
        (part.partition, part.stateEpoch, part.startOffset) = (
            written.partition, written.stateEpoch + 1, 0
        )
        var entry = InitializeShareGroupStateRequest.InitializeStateData()
        (entry.topicId, entry.partitions) = (topic.topicId, [part])
        var reset = InitializeShareGroupStateRequest()
        (reset.groupId, reset.topics) = (write.groupId, [entry])
        return .pass(request.of(InitializeShareGroupStateRequest.apiKey, 0).frame(of: reset))
    }
}
