import ApusMetadata
import ApusNetworking
import ApusPrimitives
import ApusReplication
import ApusWireProtocol
import Synchronization
import Testing

/// Keeps each AlterPartition until the test answers it.
final class HeldController: ClusterControl {
    private typealias Answer = @Sendable (AlterPartitionResponse) -> Void
    private let calls = Mutex<[(request: AlterPartitionRequest, answer: Answer)]>([])

    let loop: any EventLoop
    let newestImage: MetadataImage

    init(loop: any EventLoop, image: MetadataImage) {
        self.loop = loop
        newestImage = image
    }

    func life(of broker: BrokerID) -> BrokerIncarnation? {
        newestImage.broker(broker).map(BrokerIncarnation.init)
    }

    func send(
        _ request: AlterPartitionRequest,
        _ completion: @escaping @Sendable (Result<AlterPartitionResponse, Refusal>) -> Void
    ) {
        calls.withLock { $0.append((request, { completion(.success($0)) })) }
    }

    func send(
        _: AlterArchivesRequest,
        _: @escaping @Sendable (Result<AlterArchivesResponse, Refusal>) -> Void
    ) {}

    func send(
        _: AssignReplicasToDirsRequest,
        _: @escaping @Sendable (Result<AssignReplicasToDirsResponse, Refusal>) -> Void
    ) {}

    /// Their completions hold the sender, which holds this.
    func dropRequests() { calls.withLock { $0 = [] } }

    /// Responds to the oldest, and waits until the loop has acted on it. Returns the proposed in-sync set.
    @discardableResult func answer(_ code: ErrorCode) throws -> [Int32] {
        let call = try #require(calls.withLock { $0.isEmpty ? nil : $0.removeFirst() })
        let asked = call.request.topics[0].partitions[0]
        var part = AlterPartitionResponse.PartitionData()
        (part.errorCode, part.partitionEpoch) = (code.rawValue, asked.partitionEpoch + 1)
        part.isr = asked.newIsrWithEpochs.map(\.brokerId)
        var topic = AlterPartitionResponse.TopicData()
        (topic.topicId, topic.partitions) = (call.request.topics[0].topicId, [part])
        var response = AlterPartitionResponse()
        response.topics = [topic]
        call.answer(response)
        loop.settle()
        return part.isr
    }
}
