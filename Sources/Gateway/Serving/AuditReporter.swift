internal import ApusAudit
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol

/// Gives the gateway's audit events to a broker, which writes them to the audit topic. No request waits for it.
final class AuditReporter: Sendable {
    private static let retryMilliseconds: Int64 = 1000
    private static let quietFailures = 10

    private let trail: AuditTrail
    private let cluster: Cluster
    private let topic: String
    private let log: any LogSink
    private let queue = Guarded(AuditQueue())
    private let arrivals = AsyncStream.makeStream(
        of: Void.self, bufferingPolicy: .bufferingNewest(1))

    /// Takes the trail's events from now on.
    ///
    /// - Parameter topic: one in which the gateway stores its changes. It shows the broker that this is a gateway.
    init(_ trail: AuditTrail, to cluster: Cluster, topic: String, log: any LogSink) {
        (self.trail, self.cluster, self.topic, self.log) = (trail, cluster, topic, log)
        trail.forward { [weak self] line in
            self?.queue.withLock { $0.add(line) }
            self?.arrivals.continuation.yield()
        }
    }

    /// Lets `run` return when it has sent the events so far.
    func finish() { arrivals.continuation.finish() }

    /// Also returns when it is cancelled.
    func run() async {
        var (turn, failures, hasWarned) = (0, 0, false)
        func warn(_ text: String) { if !exchange(&hasWarned, with: true) { log(.warn, text) } }
        for await _ in arrivals.stream {
            while !Task.isCancelled, case let lines = queue.withLock({ $0.batch }), !lines.isEmpty {
                switch await send(lines, turn: turn) {
                case .noError?:
                    (failures, hasWarned) = (0, false)
                    if let loss = queue.withLock({ $0.remove(lines) }) { trail.write(loss) }
                case nil, .throttlingQuotaExceeded?:
                    (turn, failures) = (turn + 1, failures + 1)
                    if failures == Self.quietFailures {
                        warn("audit events wait, because no broker takes them")
                    }
                    await cluster.pause(milliseconds: Self.retryMilliseconds)
                case let code?:
                    queue.withLock { $0.giveUp(lines) }
                    warn(
                        "audit events are only in this log, because a broker refuses them (\(code)); "
                            + "the gateway needs Write on \(topic) if that is its usual topic, and else Alter on the cluster"
                    )
                }
            }
        }
    }

    /// nil if another try may succeed. A Kafka broker has no audit topic, so there the events count as sent.
    private func send(_ lines: [Bytes], turn: Int) async -> ErrorCode? {
        do {
            let brokers = try await cluster.describe(topics: []).brokers
            guard !brokers.isEmpty else { return nil }
            let response = try await cluster.call(
                WriteAuditEventsRequest(lines, gatewayTopic: topic),
                at: brokers[turn % brokers.count].id,
                for: ObjectIdentifier(self))
            return ErrorCode(rawValue: response.errorCode) ?? .unknownServerError
        } catch {
            return (error as? ClientError)?.isUnsupported == true ? .noError : nil
        }
    }
}
