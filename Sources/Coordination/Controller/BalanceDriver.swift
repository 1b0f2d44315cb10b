internal import ApusBalancing
internal import ApusConnections
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Runs the `Balancer` for one leadership, on the quorum's loop.
///
/// States: *off*, without a timer; *waiting* for the next round; *surveying* the brokers' disks; *planning* on a
/// background thread, since a large plan would delay heartbeats; *deciding*. The controller checks each move against
/// the metadata of that moment, so a late one is dropped.
///
/// Inputs: `wake`; responses of brokers; time. Effects: decisions, log lines and `status`.
final class BalanceDriver {
    private static let requestMilliseconds: Int64 = 10_000
    /// While moves are under way, the delay between two rounds is this many times the length of one, and at
    /// least `busyMilliseconds`.
    private static let (restFactor, busyMilliseconds): (Int64, Int64) = (20, 500)

    /// What the balancer does or waits for, a sentence each. Empty while it is off.
    private(set) var status: [String] = []

    private weak var controller: ControllerDriver?
    private let leadership: Scope
    private let network: PeerNetwork
    private let world: World
    private let nextRound: Alarm
    private var balancer = Balancer()
    /// Those of the last round; nil while it is off.
    private var settings: BalanceSettings?
    private var isInRound = false
    private var obstacles: [String] = []

    init(for controller: ControllerDriver, in leadership: Scope, network: PeerNetwork, world: World)
    {
        self.controller = controller
        self.leadership = leadership
        self.network = network
        self.world = world
        nextRound = Alarm(in: leadership)
    }

    /// Starts a round now if the settings have changed.
    func wake() {
        read { [self] _, current in if current != settings { startRound() } }
    }

    private func read(_ next: @escaping (MetadataImage, BalanceSettings?) -> Void) {
        controller?.submit(
            { machine, _ in Decision((machine.image, machine.balanceSettings)) },
            answer: leadership.callback { [self] result in
                if case .success(let (image, settings)) = result { return next(image, settings) }
                // The controller's queue is full.
                leadership.schedule(after: Self.busyMilliseconds) { [self] in read(next) }
            })
    }

    private func startRound() {
        if exchange(&isInRound, with: true) { return }
        nextRound.cancel()
        let start = leadership.loop.now
        read { [self] image, current in
            settings = current
            guard let current else {
                (balancer, status, obstacles, isInRound) = (Balancer(), [], [], false)
                return wake()
            }
            survey(image.brokers.values.filter(\.isActive)) { [self] disks in
                plan(image, disks, current) { [self] isBusy in
                    let length = leadership.loop.now.milliseconds(since: start)
                    let soon = max(length * Self.restFactor, Self.busyMilliseconds)
                    isInRound = false
                    nextRound.set(after: isBusy ? min(soon, current.interval) : current.interval) {
                        [self] in startRound()
                    }
                    wake()
                }
            }
        }
    }

    /// Calls `done` when every broker has responded or failed.
    private func survey(
        _ brokers: [BrokerImage], _ done: @escaping ([BrokerID: [DiskReport]]) -> Void
    ) {
        if brokers.isEmpty { return done([:]) }
        var (disks, open) = ([BrokerID: [DiskReport]](), brokers.count)
        for broker in brokers {
            askForDisks(over: network.routes(to: broker)[...]) { reports in
                disks[broker.id] = reports
                open -= 1
                if open == 0 { done(disks) }
            }
        }
    }

    private func askForDisks(
        over routes: ArraySlice<PeerNetwork.Route>, _ done: @escaping ([DiskReport]?) -> Void
    ) {
        guard let route = routes.first else { return done(nil) }
        let link = PeerLink(to: route.endpoint, network: route.network, clientID: "apus-balancer")
        var request = DescribeLogDirsRequest()
        request.topics = nil
        link.call(request, within: Self.requestMilliseconds) { [self] result in
            link.close()
            guard leadership.isOpen else { return }
            if let reports = try? result.get().diskReports { return done(reports) }
            askForDisks(over: routes.dropFirst(), done)
        }
    }

    private func plan(
        _ image: MetadataImage, _ disks: [BrokerID: [DiskReport]], _ settings: BalanceSettings,
        _ done: @escaping (_ isBusy: Bool) -> Void
    ) {
        let (before, now) = (balancer, leadership.loop.now)
        let isAccepted = leadership.submit(to: .maintenance, of: world.background) {
            var balancer = before
            let round = balancer.step(image, disks: disks, settings, at: now)
            return (balancer, round)
        } then: { [self] after, round in
            balancer = after
            report(round)
            controller?.submit(
                isPlanned: true, { $0.start(round, mayHandOver: $1.mayHandOver) },
                answer: leadership.callback { [self] result in
                    log((try? result.get()) ?? [])
                    done(round.isBusy)
                })
        }
        if !isAccepted { done(true) }
    }

    private func report(_ round: Balancer.Round) {
        for obstacle in round.obstacles where !obstacles.contains(obstacle) {
            world.log(.warn, "balancer: \(obstacle)")
        }
        obstacles = round.obstacles
        status = round.progress + obstacles
        if status.isEmpty { status = [round.isBusy ? "evening out leaders" : "nothing to move"] }
    }

    private func log(_ started: [BalancePlan.Move]) {
        let list = { (brokers: [BrokerID]) in brokers.map { "\($0)" }.joined(separator: ",") }
        for move in started where move.reason != .leaders {
            world.log(
                .info,
                "balancer: moving \(move.partition) (\(move.bytes) bytes) from brokers "
                    + "\(list(move.current)) to \(list(move.target)) \(move.reason)")
        }
        let reordered = started.filter { $0.reason == .leaders }.map(\.partition)
        if !reordered.isEmpty {
            world.log(
                .info, "balancer: changing the leaders of \(reordered.firstFew) to even them out")
        }
    }
}
