internal import ApusAudit
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Turns the administrative requests of a broker's or a controller's listeners into audit events.
///
/// The node that a client talks to writes the event, just before the response leaves. Callable from any thread.
package final class RequestAudit: Sendable {
    /// Where a broker finds what a request replaces.
    struct BrokerState: Sendable {
        let view: CurrentView
        /// Call it before the request is handled. Its result gives a change of an offset its `from`.
        let earlierOffsets:
            @Sendable (any RequestMessage, MetadataImage) -> (
                @Sendable (AuditChange) -> AuditChange
            )?
    }

    private struct Activity: Hashable {
        let connection: UInt64
        let api: APIKey
        let name: ExactString
    }

    /// After this pause, an activity leaves an event again.
    private static let pauseMilliseconds: Int64 = 60_000
    /// Activities that are remembered. Each request of a further one leaves an event.
    private static let activityLimit = 10_000

    private struct Activities {
        var lastSeen: [Activity: MonotonicTime] = [:]
        var nextSweep = MonotonicTime(nanoseconds: .min)
    }

    let trail: AuditTrail
    private let clock: any Clock
    private let image: @Sendable () -> MetadataImage
    /// nil on a controller.
    private let broker: BrokerState?
    private let activities = Mutex(Activities())
    private let commits = Mutex(CommitWatch())

    init(
        _ trail: AuditTrail, of broker: BrokerState?,
        clock: any Clock,
        image: @escaping @Sendable () -> MetadataImage
    ) {
        self.broker = broker
        self.trail = trail
        self.clock = clock
        self.image = image
    }

    /// Has the call leave an event, unless it changes nothing or another node has sent it.
    ///
    /// A broker makes no exception for nodes unless the API needs it, because a super user can pass for one.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func watch<Request: AuditedRequest>(_ request: Request, _ call: inout Call<Request.Response>) {
        guard request.isChange else { return }
        if let commit = request.commit {
            let (connection, now) = (call.connection.id, clock.monotonic())
            if commits.withLock({ $0.isProgress(commit, on: connection, at: now) }) { return }
        }
        let (head, address) = (call.head, call.connection.peerAddress)
        if broker == nil || Request.isSentBetweenBrokers,
            RequestRouter.isOfNode(clientID: head.clientID),
            call.rules.access?.isNode(head.principal, at: address) != false
        {
            return
        }
        guard
            let record = recorder(of: request, head, from: address, connection: call.connection.id)
        else { return }
        let addDenied = call.completion
        call.completion = {
            record($0)
            addDenied?(&$0)
        }
    }

    /// Returns what writes the event, given the response without its denied parts; nil if the request changes nothing.
    ///
    /// - Parameter connection: nil if it is not the client's own.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func recorder<Request: AuditedRequest>(
        of request: Request, _ head: RequestHead, from address: String, connection: UInt64? = nil
    ) -> (@Sendable (Request.Response) -> Void)? {
        guard request.isChange else { return nil }
        let before = image()
        let withEarlierOffset = broker?.earlierOffsets(request, before)
        return { [self] response in
            if let connection, let name = request.activity(response), name.utf8.count <= 512,
                !begins(Activity(connection: connection, api: head.apiKey, name: name.exact))
            {
                return
            }
            let (name, client) = ("\(head.apiKey)", AuditEvent.Client(head, at: address))
            var changes = AuditChanges()
            request.list(into: &changes, response, before: before)
            if changes.isEmpty { return }
            var event = AuditEvent(name, of: client, changes)
            if let commit = request.commit, !admits(commit, as: event, on: connection) {
                event.omittedCount += event.changes.count
                event.changes = [AuditChange("set-offset", "group", commit.groupId)]
                return trail.gather(event)
            }
            if head.apiKey != CreateTopicsRequest.apiKey {
                event.changes = event.changes.map(withInheritedValue)
            }
            if let withEarlierOffset { event.changes = event.changes.map(withEarlierOffset) }
            trail.record(event)
        }
    }

    /// Returns whether the commit's event may list it.
    private func admits(_ commit: OffsetCommitRequest, as event: AuditEvent, on connection: UInt64?)
        -> Bool
    {
        let now = clock.monotonic()
        let client = "\(event.client.address ?? "") \(event.client.principal ?? "")"
        // Java's admin client, and the consoles that are built on it, keep one connection for all resets.
        let isAdmin = event.client.id?.split(separator: "-").contains { $0.hasPrefix("admin") }
        let mayGoOn = event.outcome == .success && isAdmin != true
        return commits.withLock {
            if let connection {
                $0.note(commit, mayGoOn: mayGoOn, on: connection, at: now)
            }
            return event.outcome == .failure || $0.spend(on: commit, of: client, at: now)
        }
    }

    /// A topic without a value of its own had the brokers'.
    private func withInheritedValue(_ change: AuditChange) -> AuditChange {
        guard change.type == "topic", change.action == "set", change.from == nil,
            change.to != AuditChange.hidden, let key = change.key,
            let layers = broker?.view.now.settings.layers
        else { return change }
        var change = change
        change.from = TopicConfiguration.value(key, overrides: [:], layers: layers)?.text
        return change
    }

    /// Returns false if the activity is already under way.
    private func begins(_ activity: Activity) -> Bool {
        let now = clock.monotonic()
        return activities.withLock { known in
            if now >= known.nextSweep {
                known.lastSeen = known.lastSeen.filter {
                    now.milliseconds(since: $0.value) < Self.pauseMilliseconds
                }
                known.nextSweep = now.adding(milliseconds: Self.pauseMilliseconds)
            }
            let last = known.lastSeen.removeValue(forKey: activity)
            if known.lastSeen.count < Self.activityLimit { known.lastSeen[activity] = now }
            return last.map { now.milliseconds(since: $0) >= Self.pauseMilliseconds } ?? true
        }
    }
}
