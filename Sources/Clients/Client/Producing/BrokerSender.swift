internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Sends a producer's requests to one broker, in order and without waiting for responses. It
/// compresses on its own task, so the batches for different brokers are compressed in parallel.
///
/// Each call gets exactly one reply, unless the cluster closes. The machine bounds the queue.
struct BrokerSender {
    typealias Report = @Sendable (_ call: Int, ProduceReply) -> Void

    private let queue: AsyncStream<ProduceCall>.Continuation

    init(
        _ broker: BrokerID, _ cluster: Cluster, _ meters: ProducerMeters, report: @escaping Report
    ) {
        let (calls, queue) = AsyncStream<ProduceCall>.makeStream()
        self.queue = queue
        cluster.tasks.start {
            var last: BrokerConnection?
            for await call in calls {
                do {
                    // Closing the connection is how a broker refuses a request that has no response.
                    // The retry makes the machine look for the leader.
                    if call.acks == 0, let closed = last, !closed.isUsable, !closed.wasIdle {
                        last = nil
                        throw ClientError.connectionLost(
                            address: closed.address, reason: "it was closed")
                    }
                    let connection =
                        if let last, last.isUsable { last } else {
                            try await cluster.connection(
                                to: broker, for: .producing, by: call.deadline)
                        }
                    last = connection
                    try Self.transmit(call, over: connection, cluster, meters, report)
                } catch {
                    report(call.id, .notSent(ClientError(wrapping: error)))
                }
            }
        }
    }

    func send(_ call: ProduceCall) { queue.yield(call) }

    private static func transmit(
        _ call: ProduceCall, over connection: BrokerConnection, _ cluster: Cluster,
        _ meters: ProducerMeters, _ report: @escaping Report
    ) throws {
        let (id, limit, deadline) = (call.id, call.highestVersion, call.deadline)
        let request = try call.request(timeoutMilliseconds: cluster.requestTimeout(by: deadline))
        meters.record(call, as: request)
        if call.acks == 0 {
            return try connection.post(request, atMost: limit, by: deadline) { result in
                if case .failure(let error) = result { return report(id, reply(to: error)) }
                report(id, .posted)
            }
        }
        // Without idempotence, the retry of a request that was given up could store its records twice.
        let wait =
            call.parts.contains { $0.author == .none }
            ? nil
            : cluster.beginWait(for: call.parts.map(\.partition), at: call.broker, over: connection)
        var isSent = false
        defer { if !isSent { cluster.leaderWaits.end(wait) } }
        try connection.send(request, atMost: limit, by: deadline) { result in
            cluster.leaderWaits.end(wait)
            switch result {
            case .failure(let error): report(id, reply(to: error))
            case .success(let response) where response.nodeEndpoints.isEmpty:
                report(id, .response(response))
            case .success(let response):
                // The machine may turn to a new leader at once, so its address comes first.
                cluster.tasks.start {
                    for node in response.nodeEndpoints {
                        let endpoint = Endpoint(host: node.host, port: UInt16(clamping: node.port))
                        await cluster.learn(BrokerID(node.nodeId), endpoint)
                    }
                    report(id, .response(response))
                }
            }
        }
        isSent = true
    }

    private static func reply(to error: ClientError) -> ProduceReply {
        if case .noTimeLeft = error { .notSent(error) } else { .unanswered(error) }
    }
}

extension Cluster {
    /// One attempt to get an id for a producer without transactions.
    nonisolated func newProducerIdentity() async -> Result<ProducerIdentity, ClientError> {
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (nil, .max)
        do {
            let identity = try await askAnyBroker(for: .shared, by: deadline) {
                let response = try await $0.call(request, by: deadline)
                try ClientError.check(response.errorCode, "a producer id")
                return ProducerIdentity(response.producerId, response.producerEpoch)
            }
            if identity.isValid { return .success(identity) }
            return .failure(
                .refused(.unknownServerError, "a producer id", reason: "the response has none"))
        } catch {
            return .failure(ClientError(wrapping: error))
        }
    }
}
