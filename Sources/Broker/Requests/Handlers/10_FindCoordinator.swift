internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// FindCoordinator, versions 0 to 6: the broker that coordinates a group, a transactional id or a share
/// partition, which leads its partition of `__consumer_offsets`, `__transaction_state` or `__share_group_state`.
///
/// - Several keys at once from 4 (KIP-699).
/// - The topic is made when the first coordinator is looked for; the answer waits for it.
/// - Share partitions from 6 (KIP-932), with keys of the form `group:topic id:partition`.
///
/// Announced also because librdkafka takes a broker without it to be older than lz4, and then sends
/// lz4 batches uncompressed, without a word.
struct FindCoordinatorHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...6

    let view: CurrentView
    let coordinators: Coordinators
    let topicCreation: TopicCreation

    /// The topic in which coordinators of the type keep their state; nil for one not known here.
    private func topic(of type: Int8, version: Int16) -> String? {
        switch type {
        case 0: CoordinatorTopic.offsets
        case 1: CoordinatorTopic.transactions
        case 2 where version >= 6: CoordinatorTopic.shareStates
        default: nil
        }
    }

    func handle(_ request: FindCoordinatorRequest, _ call: Call<FindCoordinatorResponse>) {
        guard let topic = topic(of: request.keyType, version: call.version),
            view.now.image.topic(named: topic) == nil
        else { return answer(request, call) }
        topicCreation.create([topic]) { failures in
            answer(request, call, failure: failures[topic])
        }
    }

    private func answer(
        _ request: FindCoordinatorRequest, _ call: Call<FindCoordinatorResponse>,
        failure: Refusal? = nil
    ) {
        let image = view.now.image
        let brokers = image.reachableBrokers(on: call.connection.listenerName)
        let keys = call.version >= 4 ? request.coordinatorKeys.distinct : [request.key]
        let found: [FindCoordinatorResponse.Coordinator] = keys.messages { coordinator, key in
            coordinator.key = key
            do throws(Refusal) {
                if let failure { throw Refusal(.coordinatorNotAvailable, failure.message) }
                let broker = try find(
                    key, type: request.keyType, version: call.version, image, brokers)
                coordinator.nodeId = broker.id.rawValue
                coordinator.host = broker.host
                coordinator.port = broker.port
            } catch {
                coordinator.nodeId = -1
                coordinator.port = -1
                coordinator.errorCode = error.code.rawValue
                coordinator.errorMessage = error.message
            }
        }
        call.answer(.init(found))
    }

    private func find(
        _ key: String, type: Int8, version: Int16, _ image: MetadataImage,
        _ brokers: [ReachableBroker]
    ) throws(Refusal) -> ReachableBroker {
        let leader: BrokerID?
        switch topic(of: type, version: version) {
        case CoordinatorTopic.offsets: leader = coordinators.groups.coordinator(of: key, in: image)
        case CoordinatorTopic.transactions:
            leader = coordinators.transactions.coordinator(of: key, in: image)
        case CoordinatorTopic.shareStates:
            guard let share = SharePartitionKey(coordinatorKey: key) else {
                throw Refusal(
                    .invalidRequest, "'\(key)' is not of the form group:topic id:partition")
            }
            leader = coordinators.shares.coordinator(of: share.coordinatorKey, in: image)
        default: throw Refusal(.invalidRequest, "unknown coordinator type \(type)")
        }
        guard let broker = brokers.first(where: { $0.id == leader }) else {
            throw Refusal(.coordinatorNotAvailable, "the partition of '\(key)' has no leader now")
        }
        return broker
    }
}

extension FindCoordinatorResponse {
    /// In both forms: the list, and the one of the versions before 4, in which Kafka says "NONE"
    /// where there is no error.
    fileprivate init(_ found: [Coordinator]) {
        self.init()
        coordinators = found
        guard let first = found.first else { return }
        errorCode = first.errorCode
        errorMessage = first.errorCode == 0 ? "NONE" : first.errorMessage
        nodeId = first.nodeId
        host = first.host
        port = first.port
    }
}
