internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Sends the requests that a consumer's machine asks for, over the consumer's own connections where
/// a broker may hold them. For any thread.
final class ConsumerRequests: Sendable {
    /// Its identity names the connection for joins. This object's own names those for fetches.
    let meters: ConsumerMeters
    private let cluster: Cluster
    /// The last connection over which each broker's partitions were read, and how many there have been in all.
    private let sources = Mutex<(last: [BrokerID: BrokerConnection], count: Int)>(([:], 0))

    var sourceCount: Int { sources.withLock { $0.count } }

    init(_ cluster: Cluster) {
        self.cluster = cluster
        meters = ConsumerMeters(cluster.meters)
    }

    func findCoordinator(of group: String) async -> ConsumerEvent {
        .coordinator(
            await Self.attempt {
                let found = try await cluster.coordinators(of: [group], by: cluster.deadline)
                return try (found[group] ?? .failure(.omitted("group \"\(group)\""))).get()
            })
    }

    func send(_ call: BrokerCall) async -> ConsumerEvent {
        let start = cluster.clock.monotonic()
        let outcome = await Self.attempt { try await send(call.request, call) }
        if case .success(let response) = outcome { meters.count(response, since: start) }
        return .response(call.purpose, outcome)
    }

    /// Closes the consumer's own connections.
    func hangUp() async {
        await cluster.hangUp(of: ObjectIdentifier(self))
        await cluster.hangUp(of: ObjectIdentifier(meters))
    }

    private func send(
        _ request: some RequestMessage, _ call: BrokerCall
    ) async throws -> any ResponseMessage {
        let purpose: Cluster.Purpose =
            switch call.purpose {
            case .partitions: .dedicated(ObjectIdentifier(self))
            case .membership where call.patience > 0: .dedicated(ObjectIdentifier(meters))
            default: .shared
            }
        let deadline = cluster.deadline
        let connection = try await cluster.connection(to: call.broker, for: purpose, by: deadline)
        // The broker releases a worker's records when its connection closes.
        if (request as? ShareFetchRequest)?.shareSessionEpoch == 0 { connection.keepOpen() }
        if let commit = request as? OffsetCommitRequest {
            return try await connection.commit(commit, atMost: call.versionLimit, by: deadline)
        }
        sources.withLock { sources in
            if call.partitions.isEmpty || connection.isSame(as: sources.last[call.broker]) {
                return
            }
            sources.last[call.broker] = connection
            sources.count += 1
        }
        let wait =
            call.partitions.isEmpty
            ? nil
            : cluster.beginWait(
                for: call.partitions, at: call.broker, over: connection, patience: call.patience)
        defer { cluster.leaderWaits.end(wait) }
        return try await connection.call(
            request, atMost: call.versionLimit, by: deadline.adding(milliseconds: call.patience),
            patience: call.patience)
    }

    private static func attempt<Value>(
        _ work: () async throws -> Value
    ) async -> Result<Value, ClientError> {
        do { return .success(try await work()) } catch {
            if error is CancellationError { return .failure(.closed) }
            return .failure(
                error as? ClientError ?? .connectionLost(address: "a broker", reason: "\(error)"))
        }
    }
}
