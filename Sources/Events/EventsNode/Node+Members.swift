internal import ApusAdministration
internal import ApusClient
internal import ApusEvents
internal import ApusEventsClient
internal import ApusPrimitives
public import ApusServer

// These calls go through the client of `Node.log`. They keep no state, so one that was interrupted can be made again.

extension Node {
    /// Gives a new node a vote in this node's cluster. Start that node first, with an empty directory and with
    /// `controller.quorum.bootstrap.servers` naming the present ones. Topics gain replicas by themselves, up to three.
    ///
    /// If the id has a vote with a disk that is lost, the vote goes to its new disk.
    ///
    /// - Parameter address: `host:port` of its controller listener, as the other nodes reach it.
    /// - Throws: `EventLogError`: `unavailable` if the node has not appeared within `Options.timeout`.
    public func addNode(_ id: Int, at address: String) async throws {
        guard let controller = ControllerAddress("\(id)@\(address)") else {
            throw EventLogError(
                .invalidArgument,
                "a node needs an id of 0 or more, and an address like 10.0.0.4:9093")
        }
        try await administering { session in
            let began = ContinuousClock.now
            while true {
                let elapsed = (.now - began).wholeMilliseconds
                let quorum = try await session.admin.quorum()
                let voter = quorum.voters.first { $0.id == controller.id }
                if voter?.sinceFetch ?? .max <= elapsed { return }
                let observes = quorum.observers.contains {
                    $0.id == controller.id && $0.isFollowing
                }
                if observes, voter?.isFollowing != true {
                    if voter != nil { try await session.admin.removeVoter(controller.id) }
                    return try await session.admin.addVoter(controller)
                }
                guard .now < began + options.timeout else {
                    throw EventLogError(
                        .unavailable,
                        "node \(id) does not follow this cluster: is it running, and does its "
                            + "controller.quorum.bootstrap.servers name the nodes that are there?")
                }
                try await Task.sleep(for: .milliseconds(100))
                session.restartTimeout()
            }
        }
    }

    /// Takes another node out of the cluster, whether it runs or is gone. Its replicas move to the others, and it gives up its vote.
    /// That takes as long as the copying does.
    ///
    /// Three nodes must remain for topics with three replicas. So to replace a node, call `addNode` for its successor first.
    ///
    /// - Parameter stop: is called if the node still runs when nothing depends on it any more. This call returns once it has stopped.
    /// - Throws: `EventLogError`: `invalidArgument`, before anything has changed, if the cluster cannot do without the node.
    public func removeNode(_ id: Int, whenEmpty stop: () async throws -> Void = {}) async throws {
        guard id != self.id, let broker = Int32(exactly: id), broker >= 0 else {
            throw EventLogError(
                .invalidArgument, "node \(self.id) cannot remove node \(id); ask a node that stays")
        }
        try await administering { session in
            let decommission = Decommission(
                of: BrokerID(broker), in: session, isInterrupted: { Task.isCancelled },
                report: { _ in })
            if try await decommission.run(askToStop: stop) == .interrupted {
                throw CancellationError()
            }
        }
    }

    private func administering(_ body: (NodeSession) async throws -> Void) async throws {
        let cluster = try ownClient.get().cluster
        do {
            try await cluster.awaitStart()
            try await body(NodeSession(cluster))
        } catch {
            throw EventLogError.translating(KafkaError.wrapping(error))
        }
    }
}

private final class NodeSession: AdminSession {
    let cluster: Cluster
    private(set) var deadline: MonotonicTime

    init(_ cluster: Cluster) {
        self.cluster = cluster
        deadline = cluster.deadline
    }

    var admin: Admin { Admin(cluster, by: deadline) }

    func restartTimeout() { deadline = cluster.deadline }
}
