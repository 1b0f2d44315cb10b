internal import ApusConnections
internal import ApusGroupsAndTransactions
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Sends operations to the share coordinators of other brokers, once each.
///
/// Requests are pipelined. Operations that arrive in one turn of the loop share a request if they are of
/// one API and one group, because Kafka serves the requests of a connection one after another.
final class RemoteShareCoordinators: Sendable {
    private struct Waiting: Sendable {
        let broker: BrokerID
        let key: SharePartitionKey
        let operation: ShareStateOperation
        let done: @Sendable (ShareStateOutcome) -> Void

        /// Operations with the same value can share a request.
        var request: (BrokerID, Int16, ExactString) {
            (broker, operation.apiKey.rawValue, key.group)
        }
    }

    /// In one request. Reads and writes may have many ranges each.
    private static let partitionLimit = 32

    let peers: PeerDirectory
    private let timeout: Int64
    /// nil once closed.
    private let waiting = Guarded<[Waiting]?>([])

    /// - Parameter commitMilliseconds: how long a coordinator may wait for its replicas.
    init(_ peers: PeerDirectory, commitMilliseconds: Int64) {
        self.peers = peers
        timeout = commitMilliseconds + 5000
    }

    /// From any thread. `done` is called once, on the loop, unless this is closed first.
    func send(
        _ operation: ShareStateOperation, on key: SharePartitionKey, to broker: BrokerID,
        _ done: @escaping @Sendable (ShareStateOutcome) -> Void
    ) {
        let isFirst = waiting.withLock { waiting in
            waiting?.append(Waiting(broker: broker, key: key, operation: operation, done: done))
            return waiting?.count == 1
        }
        if isFirst { peers.loop.execute { [self] in flush() } }
    }

    /// From any thread. `found` is called on the loop, if the broker responds.
    func askForPendingLetters(
        ledBy leader: BrokerID, at broker: BrokerID,
        _ found: @escaping @Sendable ([SharePartitionKey]) -> Void
    ) {
        peers.loop.execute { [self] in
            guard waiting.withLock({ $0 != nil }), let link = peers.link(toLeader: broker) else {
                return
            }
            var request = ReadShareGroupStateSummaryRequest()
            request.pendingLettersOf = leader.rawValue
            link.call(request, within: timeout) { result in
                guard case .success(let response) = result else { return }
                found(
                    response.pendingLetters.map {
                        SharePartitionKey(
                            group: $0.groupId.exact, topic: $0.topicId,
                            partition: PartitionIndex($0.partition))
                    })
            }
        }
    }

    func close() {
        waiting.withLock { $0 = nil }
        peers.loop.execute { [peers] in peers.close() }
    }

    private func flush() {
        let all = waiting.withLock { $0 == nil ? [] : exchange(&$0, with: []) ?? [] }
        // Sorted by key as well, so that each topic is named once in a request.
        var rest = all.sorted {
            $0.request == $1.request ? $0.key < $1.key : $0.request < $1.request
        }[...]
        while let first = rest.first {
            let batch = Array(
                rest.prefix(Self.partitionLimit).prefix { $0.request == first.request })
            rest.removeFirst(batch.count)
            switch first.operation {
            case .initialize: send(batch, as: InitializeShareGroupStateRequest.self)
            case .read: send(batch, as: ReadShareGroupStateRequest.self)
            case .write: send(batch, as: WriteShareGroupStateRequest.self)
            case .delete: send(batch, as: DeleteShareGroupStateRequest.self)
            case .summary, .copy: send(batch, as: ReadShareGroupStateSummaryRequest.self)
            }
        }
    }

    private func send<Request: ShareStateRequest>(_ batch: [Waiting], as _: Request.Type) {
        let broker = batch[0].broker
        func complete(
            _ outcomes: [SharePartitionKey: ShareStateOutcome],
            else reason: @autoclosure () -> String
        ) {
            for one in batch {
                one.done(outcomes[one.key] ?? .failure(Refusal(.coordinatorNotAvailable, reason())))
            }
        }
        guard let link = peers.link(toLeader: broker) else {
            return complete([:], else: "the share partition has no coordinator now")
        }
        let request = Request(batch.map { ($0.key, $0.operation) })
        link.call(request, within: timeout) { result in
            switch result {
            case .success(let response):
                complete(request.outcomes(in: response), else: "broker \(broker) sent no result")
            case .failure(let failure): complete([:], else: "broker \(broker): \(failure)")
            }
        }
    }
}

extension ShareStateOperation {
    fileprivate var apiKey: APIKey {
        switch self {
        case .initialize: .initializeShareGroupState
        case .read: .readShareGroupState
        case .write: .writeShareGroupState
        case .delete: .deleteShareGroupState
        case .summary, .copy: .readShareGroupStateSummary
        }
    }
}
