internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// A batch that this broker has built itself.
extension ProduceRequest {
    /// Those that name topics and take current batches.
    static let ownVersions: ClosedRange<Int16> = 3...12

    init(own batch: Bytes, to target: TopicPartition) {
        self.init()
        acks = -1
        // How long another broker may wait for its replicas.
        timeoutMs = 10_000
        transactionalId = nil
        topicData = [target].messages { topic, target in
            topic.name = target.topic
            topic.partitionData = [
                .with { ($0.index, $0.records) = (target.partition.rawValue, .bytes(batch)) }
            ]
        }
    }
}

extension PeerDirectory {
    /// Makes one attempt to have another broker append a request's only batch. From any thread.
    ///
    /// - Parameter done: called once, on the loop; with nil when the batch is committed.
    func produce(
        _ request: ProduceRequest, to target: TopicPartition, at leader: BrokerID,
        _ done: @escaping @Sendable (Refusal?) -> Void
    ) {
        loop.execute { [self] in
            guard let link = link(toLeader: leader) else {
                return done(Refusal(.leaderNotAvailable, "\(target) has no leader"))
            }
            link.call(request, within: 2 * Int64(request.timeoutMs), in: ProduceRequest.ownVersions)
            { result in
                switch result {
                case .failure(let failure):
                    done(Refusal(.networkException, "broker \(leader): \(failure)"))
                case .success(let response):
                    let part = response.responses.first?.partitionResponses.first
                    let code =
                        part.flatMap { ErrorCode(rawValue: $0.errorCode) } ?? .unknownServerError
                    let reason = "\(target): \(part?.errorMessage ?? "\(code)")"
                    done(code == .noError ? nil : Refusal(code, reason))
                }
            }
        }
    }
}
