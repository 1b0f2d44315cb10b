internal import ApusAudit
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Turns the administrative requests of a broker's or a controller's listeners into audit events.
///
/// The node that a client talks to writes the event, just before the response leaves. Callable from any thread.
package final class RequestAudit: Sendable {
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
    private let isOfController: Bool
    private let clock: any Clock
    private let image: @Sendable () -> MetadataImage
    private let activities = Mutex(Activities())

    init(
        _ trail: AuditTrail, isOfController: Bool, clock: any Clock,
        image: @escaping @Sendable () -> MetadataImage
    ) {
        self.trail = trail
        self.isOfController = isOfController
        self.clock = clock
        self.image = image
    }

    /// Has the call leave an event, unless it changes nothing or another node has sent it.
    ///
    /// A broker makes no exception for nodes unless the API needs it, because a super user can pass for one.
    @inline(never) @_semantics("optimize.sil.specialize.generic.never")
    func watch<Request: AuditedRequest>(_ request: Request, _ call: inout Call<Request.Response>) {
        guard request.isChange else { return }
        if let name = request.continuedActivity,
            continues(
                Activity(connection: call.connection.id, api: call.head.apiKey, name: name.exact))
        {
            return
        }
        let (head, address) = (call.head, call.connection.peerAddress)
        if isOfController || Request.isSentBetweenBrokers,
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
        return { [self] response in
            if let connection, let name = request.activity(response), name.utf8.count <= 512,
                !begins(Activity(connection: connection, api: head.apiKey, name: name.exact))
            {
                return
            }
            var changes = AuditChanges()
            request.list(into: &changes, response, before: before)
            if changes.isEmpty { return }
            trail.record(AuditEvent("\(head.apiKey)", of: .init(head, at: address), changes))
        }
    }

    /// Returns whether the activity is under way, and then prolongs it.
    private func continues(_ activity: Activity) -> Bool {
        let now = clock.monotonic()
        return activities.withLock { known in
            guard let index = known.lastSeen.index(forKey: activity),
                now.milliseconds(since: known.lastSeen.values[index]) < Self.pauseMilliseconds
            else { return false }
            known.lastSeen.values[index] = now
            return true
        }
    }

    /// Returns false if the activity is already under way.
    private func begins(_ activity: Activity) -> Bool {
        if continues(activity) { return false }
        let now = clock.monotonic()
        activities.withLock { known in
            if now >= known.nextSweep {
                known.lastSeen = known.lastSeen.filter {
                    now.milliseconds(since: $0.value) < Self.pauseMilliseconds
                }
                known.nextSweep = now.adding(milliseconds: Self.pauseMilliseconds)
            }
            if known.lastSeen.count < Self.activityLimit { known.lastSeen[activity] = now }
        }
        return true
    }
}
