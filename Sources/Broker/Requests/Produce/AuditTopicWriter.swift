package import ApusAudit
package import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
package import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Writes a broker's audit events to the audit topic, which it creates for the first one.
///
/// No request waits for it. Events go out in order, one batch at a time, and are sent again until they are committed, so one may
/// be stored twice. While the queue is full, further events are only in the log, and an event later says how many. It has no
/// timer while nothing waits.
package final class AuditTopicWriter: Sendable {
    private static let requestMilliseconds: Int64 = 20_000
    private static let firstBackoff = Backoff(20...5000)
    /// How long a broker that stops waits for its last events, in milliseconds.
    private static let lastWait: Int64 = 1000

    private struct State {
        var queue = AuditQueue()
        /// An attempt, or the pause after one, is under way.
        var isBusy = false
        var backoff = AuditTopicWriter.firstBackoff
        var hasWarned = false
        var whenIdle: Once?
    }

    private let trail: AuditTrail
    private let local: AuditAppend
    private let creation: TopicCreation
    private let peers: PeerDirectory
    private let scope: Scope
    private let state = Mutex(State())

    /// Takes the trail's events from now on.
    package init(
        _ trail: AuditTrail, _ coordinators: Coordinators, view: CurrentView, network: PeerNetwork,
        world: World
    ) {
        let settings = view.now.settings
        self.trail = trail
        local = AuditAppend(view: view, world: world)
        creation = coordinators.topicCreation
        peers = PeerDirectory(
            view: view, listener: settings.interBrokerListenerName, network: network,
            loop: network.loops[0],
            clientID: "apus-audit-\(settings.nodeID)")
        scope = Scope(on: network.loops[0])
        trail.forward { [weak self] in self?.add($0) }
    }

    /// Calls `done` when the events so far are written, or cannot be soon.
    package func stop(_ done: @escaping @Sendable () -> Void) {
        trail.forward(to: nil)
        let end = Once { [self] in
            scope.end()
            peers.close()
            done()
        }
        scope.execute { [self] in
            let waits = state.withLock { state in
                state.whenIdle = end
                return state.isBusy && !state.hasWarned
            }
            if waits { scope.schedule(after: Self.lastWait) { end.run() } } else { end.run() }
        }
    }

    private func add(_ line: Bytes) {
        let wasIdle = state.withLock { state in
            state.queue.add(line)
            return !exchange(&state.isBusy, with: true)
        }
        if wasIdle { scope.execute { [self] in attempt() } }
    }

    // MARK: On the loop

    private func attempt() {
        let (lines, whenIdle) = state.withLock { state in
            let lines = state.queue.batch
            state.isBusy = !lines.isEmpty
            return (lines, state.whenIdle)
        }
        guard !lines.isEmpty else {
            whenIdle?.run()
            return
        }
        let cluster = local.view.now
        guard let leader = cluster.image.partition(AuditAppend.partition)?.leader else {
            return createTopic(in: cluster)
        }
        let done: @Sendable (Refusal?) -> Void = { [self] refusal in
            scope.execute { [self] in
                if let refusal { retry(after: refusal) } else { remove(lines) }
            }
        }
        if leader == cluster.settings.nodeID { return local.append(lines, done) }
        guard let link = peers.link(toLeader: leader) else {
            return done(Refusal(.leaderNotAvailable, "it has no leader"))
        }
        link.call(WriteAuditEventsRequest(lines), within: Self.requestMilliseconds, in: 0...0) {
            result in
            switch result {
            case .failure(let failure):
                done(Refusal(.networkException, "broker \(leader): \(failure)"))
            case .success(let response):
                let code = ErrorCode(rawValue: response.errorCode) ?? .unknownServerError
                done(code == .noError ? nil : Refusal(code, response.errorMessage ?? "\(code)"))
            }
        }
    }

    private func createTopic(in cluster: ClusterView) {
        let live = cluster.image.brokers.keys.count { cluster.image.isActive($0) }
        let topic = cluster.settings.auditTopic.creation(brokers: live)
        creation.send(.with { $0.topics = [topic] }, for: nil) { [self] failures in
            scope.execute { [self] in
                if local.view.now.image.partition(AuditAppend.partition) != nil { return attempt() }
                retry(
                    after: failures.values.first
                        ?? Refusal(.unknownTopicOrPartition, "the topic does not exist yet"))
            }
        }
    }

    private func remove(_ written: [Bytes]) {
        let loss = state.withLock { state in
            state.backoff = Self.firstBackoff
            state.hasWarned = false
            return state.queue.remove(written)
        }
        if let loss { trail.write(loss) }
        attempt()
    }

    private func retry(after refusal: Refusal) {
        let (delay, warns) = state.withLock { state in
            (
                state.backoff.next(),
                state.backoff.isAtLimit && !exchange(&state.hasWarned, with: true)
            )
        }
        if warns {
            local.world.log(
                .warn,
                "audit events wait, because \(TopicName.audit) cannot be written: \(refusal.message)"
            )
        }
        scope.schedule(after: delay) { [self] in attempt() }
    }
}
