internal import ApusCoordination
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Tells the active controller again and again that this broker lives, and asks it for permission to shut down.
///
/// A controller in this process lives as long as the broker does. It gets a heartbeat only if a log directory has
/// failed, if the cordoned directories have changed, or if it has fenced or forgotten this broker.
final class Heartbeats: Sendable {
    private final class State {
        /// When the oldest heartbeat without a response was sent.
        var awaitedSince: MonotonicTime?
        /// The last heartbeat that has ended got a response without an error.
        var hasResponse = false
        var isFenced = false
        /// The controller knows another process, or none, as this broker.
        var isStale = false
        var wantsFence = false
    }

    /// How long a broker that stops waits for the controller, in milliseconds.
    private static let farewellMilliseconds: Int64 = 5000
    private static let checkMilliseconds: Int64 = 50
    /// A response that takes longer is overdue.
    private static let responseMilliseconds: Int64 = 1000

    private let node: BrokerID
    private let epoch: BrokerEpoch
    private let interval: Int64
    private let member: MetadataMember
    /// Log directories that have failed.
    private let offline: @Sendable () -> [UUID128]
    private let cordoned: @Sendable () -> [UUID128]
    private let log: any LogSink
    /// Ends when the broker begins to shut down.
    private let scope: Scope
    private let bound: LoopBound<State>

    private var loop: any EventLoop { member.quorum.loop }
    private var state: State { bound.value }

    /// The broker is stalled or cut off, so it asks to be fenced unless a partition needs it. On the quorum's loop.
    var wantsFence: Bool {
        get { state.wantsFence }
        set { state.wantsFence = newValue }
    }

    /// The controller's last word is that the broker is fenced. On the quorum's loop.
    var isFenced: Bool { state.isFenced }

    /// The controller responds to heartbeats, and has not fenced the broker. On the quorum's loop.
    var isAcknowledged: Bool {
        state.hasResponse && !state.isFenced
            && loop.now.milliseconds(since: state.awaitedSince ?? loop.now)
                < Self.responseMilliseconds
    }

    init(
        node: BrokerID, epoch: BrokerEpoch, interval: Int64, member: MetadataMember,
        offline: @escaping @Sendable () -> [UUID128], cordoned: @escaping @Sendable () -> [UUID128],
        log: any LogSink
    ) {
        self.offline = offline
        self.cordoned = cordoned
        self.node = node
        self.epoch = epoch
        self.interval = interval
        self.member = member
        self.log = log
        scope = Scope(on: member.quorum.loop)
        bound = LoopBound(State(), on: member.quorum.loop)
    }

    func start() { loop.execute { [self] in scheduleNext() } }

    private func scheduleNext() {
        scope.schedule(after: interval) { [self] in
            if !hearsNothing { beat() }
            scheduleNext()
        }
    }

    /// Neither the last heartbeat nor the quorum's Fetch got a response. If this broker can still send, more
    /// heartbeats would prolong its session, and its partitions would wait for it that much longer.
    private var hearsNothing: Bool {
        state.awaitedSince != nil && !member.quorum.machine.hasLeader(at: loop.now)
    }

    /// Sends a heartbeat now. On the quorum's loop.
    func beat() {
        let known = member.feed.image.broker(node)
        let isWellKnown = known?.epoch == epoch && known?.isFenced == false && !wantsFence
        let hasNews =
            !offline().isEmpty || Set(cordons ?? []) != Set(known?.cordonedDirectories ?? [])
        if !scope.isOpen || member.controller.isActive && isWellKnown && !hasNews { return }
        state.awaitedSince = state.awaitedSince ?? loop.now
        member.channel.ask(
            request,
            scope.callback { [self] result in
                (state.awaitedSince, state.hasResponse) = (nil, false)
                if case .success(let response) = result { note(response) }
            })
    }

    private func note(_ response: BrokerHeartbeatResponse) {
        state.hasResponse = response.errorCode == 0
        if state.hasResponse { state.isFenced = response.isFenced }
        let wasStale = state.isStale
        state.isStale = response.errorCode == ErrorCode.staleBrokerEpoch.rawValue
        if state.isStale, !wasStale {
            log(
                .error,
                "the cluster no longer knows this process as broker \(node): another one has"
                    + " registered, or the broker was unregistered. Start it again")
        }
    }

    /// The cordoned directories that are online; nil at a level whose records cannot hold them (KIP-1066).
    private var cordons: [UUID128]? {
        member.feed.image.metadataVersion >= .withCordons ? cordoned() : nil
    }

    private var request: BrokerHeartbeatRequest {
        var request = BrokerHeartbeatRequest(
            node, epoch, applied: member.feed.offset)
        request.offlineLogDirs = offline()
        request.cordonedLogDirs = cordons
        (request.wantFence, request.staysIfNeeded) = (wantsFence, wantsFence)
        return request
    }

    /// Has this broker's leadership moved, and calls `done` once: when that is committed, when nobody is
    /// left who could decide it, or after a few seconds.
    func end(_ done: @escaping @Sendable () -> Void) {
        loop.execute { [self] in
            scope.end()
            let once = Once(done)
            var farewell = request
            farewell.wantShutDown = true
            member.channel.ask(farewell) { _ in once.run() }
            wait(for: once, until: loop.now.adding(milliseconds: Self.farewellMilliseconds))
        }
    }

    private func wait(for farewell: Once, until deadline: MonotonicTime) {
        // Without its metadata log a node does not learn who succeeds it as the active controller.
        let quorum = member.quorum
        if quorum.isLost, (quorum.machine.knownLeader?.id ?? node) == node { return farewell.run() }
        if loop.now >= deadline || member.quorum.hasLostMajority { return farewell.run() }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.checkMilliseconds)) { [self] in
            wait(for: farewell, until: deadline)
        }
    }
}
