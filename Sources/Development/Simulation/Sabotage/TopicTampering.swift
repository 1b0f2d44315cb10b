internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Some records more are deleted than somebody has asked for.
final class GreedyDeletion: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var deletion = try request.read(DeleteRecordsRequest.self) else {
            return .pass(request.frame)
        }
        for topic in deletion.topics.indices {
            for index in deletion.topics[topic].partitions.indices
            where deletion.topics[topic].partitions[index].offset > 0 {
                deletion.topics[topic].partitions[index].offset += 2
            }
        }
        return .pass(request.frame(of: deletion))
    }
}

/// Where a topic is to have a setting, it gets another value.
final class OtherSetting: Tampering {
    private let name: String
    private let value: String

    init(_ name: String, is value: String) { (self.name, self.value) = (name, value) }

    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var creation = try request.read(CreateTopicsRequest.self) else {
            return .pass(request.frame)
        }
        for topic in creation.topics.indices {
            for index in creation.topics[topic].configs.indices
            where creation.topics[topic].configs[index].name == name {
                creation.topics[topic].configs[index].value = value
            }
        }
        return .pass(request.frame(of: creation))
    }
}

/// More partitions are promised, and not made.
final class EmptyPromise: Tampering {
    func judge(_ request: TamperedRequest) throws(DecodeError) -> TamperingVerdict {
        guard var growth = try request.read(CreatePartitionsRequest.self) else {
            return .pass(request.frame)
        }
        growth.validateOnly = true
        return .pass(request.frame(of: growth))
    }
}
