internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives

/// Drives `BrokerSilences` for one leadership of the active controller, on the quorum's loop.
///
/// Inputs: requests of brokers, and time. Effect: a silent broker leaves the in-sync sets that can do
/// without it. It is not fenced, so it keeps its other partitions and rejoins with its next fetches.
final class SilenceWatch {
    private weak var controller: ControllerDriver?
    private let ownBroker: BrokerID?
    private let loop: any EventLoop
    private let timer: Alarm
    private let log: any LogSink
    /// The controller's newest metadata.
    private let image: () -> MetadataImage?
    private let settled: MonotonicTime
    private var silences: BrokerSilences

    init(
        for controller: ControllerDriver, ownBroker: BrokerID?, in leadership: Scope,
        timeout: Int64, log: any LogSink,
        image: @escaping () -> MetadataImage?
    ) {
        self.controller = controller
        self.ownBroker = ownBroker
        self.log = log
        self.image = image
        loop = leadership.loop
        settled = loop.now.adding(milliseconds: timeout)
        timer = Alarm(in: leadership)
        silences = BrokerSilences(timeout: timeout)
    }

    func hear(_ broker: BrokerID) {
        guard isWatchable(broker) else { return }
        silences.hear(broker, at: loop.now)
        setTimer()
    }

    /// See `BrokerSilences.inherit`.
    func inherit(_ broker: BrokerID, lastHeard: MonotonicTime) {
        guard isWatchable(broker) else { return }
        silences.inherit(broker, lastHeard: lastHeard, at: loop.now)
        setTimer()
    }

    /// As `unheard`; none until the brokers have had time to find this controller.
    var doubtful: Set<BrokerID> { loop.now < settled ? [] : unheard }

    /// Brokers that are not fenced, and have not been heard lately.
    private var unheard: Set<BrokerID> {
        Set(image()?.brokers.keys.filter { isWatchable($0) && !silences.isHeard($0) } ?? [])
    }

    private func isWatchable(_ id: BrokerID) -> Bool {
        guard id != ownBroker, let broker = image()?.broker(id), !broker.isFenced else {
            return false
        }
        return broker.features.contains { $0.name == BrokerSilences.featureName }
    }

    private func setTimer() {
        guard let deadline = silences.deadline else { return }
        timer.set(noLaterThan: deadline) { [self] in check() }
    }

    private func check() {
        let unfenced = image()?.brokers.values.filter { !$0.isFenced }.map(\.id) ?? []
        for id in silences.takeSilent(at: loop.now, among: unfenced.count) where isWatchable(id) {
            let doubtful = unheard
            log(
                .warn,
                "broker \(id) does not respond: it leaves the in-sync sets that can do without it")
            // If this is refused, the broker's session still ends.
            controller?.submit(
                { machine, _ in machine.withdrawSilentBroker(id, doubtful: doubtful) },
                answer: { _ in })
        }
        setTimer()
    }
}
