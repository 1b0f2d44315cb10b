internal import ApusMetadata
package import ApusNetworking
package import ApusPeers
package import ApusPrimitives
package import ApusSettings
internal import LogCore
internal import Synchronization

/// Finds damaged batches in this broker's logs, and has them rewritten from another replica.
///
/// States: *resting*, with a timer at which the round goes on or the next one begins; *reading* a part of
/// a log in the background; *asking* other brokers for the records of a damaged place, one after another;
/// *writing* what one of them sent. Inputs: time; places that are suspected, which go before the round.
/// One thing is done at a time.
///
/// What is damaged on every replica, or on the only one, is said and counted, and left as it is.
///
/// `@unchecked Sendable`: what changes is touched on `loop` only; `isStopped` is atomic.
package final class DamageWatch: @unchecked Sendable {
    typealias Completion = @Sendable () -> Void

    private struct Suspicion: Hashable {
        let partition: TopicPartition
        let offset: Offset
    }
    /// A damaged place, and what other brokers said of it so far.
    private struct Repair: Sendable {
        let place: DamagedPlace
        let partition: Partition
        var replicas: ArraySlice<BrokerID>
        var refusals: [String] = []
    }

    /// Places that are remembered; more are looked at as if they were new, or not at all.
    private static let limit = 1000
    /// A place is not looked at again before that, whoever asks for it.
    private static let patience: Int64 = 60_000
    /// The same after a repair that failed: another replica may soon know the records to be committed.
    private static let retryPause: Int64 = 1000
    /// A start is busy enough.
    private static let firstRound: Int64 = 600_000
    /// Between the beginnings of two rounds.
    private static let leastInterval: Int64 = 100
    /// Read at a time in a round.
    private static let partBytes = 65_536...(1 << 20)

    private let settings: ReplicaConfiguration
    private let view: CurrentView
    package let loop: any EventLoop
    private let world: World
    private let reader: ReplicaReader
    private let meter: DamageMeter?

    private let isStopped = Atomic<Bool>(false)
    private var isBusy = false
    private var suspicions = Queue<(partition: Partition, offset: Offset, done: Completion?)>()
    /// Called when the suspicion that is being handled is settled.
    private var completion: Completion?
    /// When places that were looked at may be again.
    private var looks: [Suspicion: MonotonicTime] = [:]
    /// What is damaged and could not be mended: said and counted once.
    private var known: Set<String> = []
    private var round: CheckRound?
    private var nextRound = MonotonicTime(nanoseconds: .max)
    /// When a round goes on.
    private var due = MonotonicTime(nanoseconds: .max)
    private var timer: TimerToken?

    package init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World,
        meter: DamageMeter?
    ) {
        settings = configuration.replicas
        self.view = view
        self.world = world
        self.meter = meter
        loop = network.loops[0]
        reader = ReplicaReader(
            own: configuration.nodeID, listener: configuration.interBrokerListenerName, view: view,
            network: network, loop: loop)
    }

    package func start() {
        guard let interval = settings.checkInterval else { return }
        loop.execute { [self] in
            due = loop.now.adding(milliseconds: min(interval, Self.firstRound))
            goOn()
        }
    }

    package func stop() { isStopped.store(true, ordering: .relaxed) }

    /// Somebody may have found damage there. From any thread.
    package func suspect(_ partition: Partition, at offset: Offset) {
        loop.execute { [self] in
            let suspicion = Suspicion(partition: partition.id, offset: offset)
            let now = loop.now
            if let next = looks[suspicion], now < next { return }
            if looks.count >= Self.limit {
                looks = looks.filter { now < $0.value }
                if looks.count >= Self.limit { return }
            }
            looks[suspicion] = now.adding(milliseconds: Self.patience)
            suspicions.append((partition, offset, nil))
            goOn()
        }
    }

    /// As `suspect`, for damage that was found: it is never skipped, so the caller bounds its calls.
    ///
    /// - Parameter done: called on the loop after the attempt, whatever its result, unless the broker stops.
    func repair(_ partition: Partition, at offset: Offset, then done: @escaping Completion) {
        loop.execute { [self] in
            suspicions.append((partition, offset, done))
            goOn()
        }
    }

    // MARK: What is next

    private func goOn() {
        if isBusy || isStopped.load(ordering: .relaxed) { return }
        completion.take()?()
        if let (partition, offset, done) = suspicions.popFirst() {
            completion = done
            return look(at: offset, of: partition)
        }
        if due <= loop.now { return continueRound() }
        if timer != nil || due.nanoseconds == .max { return }
        timer = loop.schedule(at: due) { [weak self] in
            self?.timer = nil
            self?.goOn()
        }
    }

    private func look(at offset: Offset, of partition: Partition) {
        let job = { @Sendable () -> DamagedPlace? in
            // What cannot be read at all has been said.
            let part = try? partition.log.check(
                from: offset, byteCount: Self.partBytes.upperBound, isClosedOnly: false)
            if case .damaged(let place)? = part { return place }
            return nil
        }
        inBackground(job) { [self] place in
            if let place = place ?? nil { return repair(place, of: partition) }
            goOn()
        }
    }

    private func continueRound() {
        let (view, now, rate) = (view.now, loop.now, settings.checkBytesPerSecond)
        if round == nil {
            let interval = max(settings.checkInterval ?? .max, Self.leastInterval)
            nextRound = now.adding(milliseconds: interval)
        }
        let before =
            round ?? CheckRound(view.image.topicsByName.map(\.name), first: world.random.next())
        let byteCount = min(max(rate, Self.partBytes.lowerBound), Self.partBytes.upperBound)
        let job = { @Sendable () -> (CheckRound, CheckRound.Step) in
            var round = before
            let step = round.step(view, byteCount: byteCount)
            return (round, step)
        }
        inBackground(job) { [self] result in
            guard let (after, step) = result else {
                due = loop.now.adding(milliseconds: 1000)
                return goOn()
            }
            round = after
            due = now.adding(milliseconds: Int64(byteCount) * 1000 / Int64(rate))
            switch step {
            case .passed: break
            case .damaged(let place, let partition): return repair(place, of: partition)
            case .finished:
                round = nil
                due = nextRound
            }
            goOn()
        }
    }

    /// - Parameter then: on the loop; gets nil where too much waits in the background.
    private func inBackground<Value: Sendable>(
        _ job: @escaping @Sendable () -> Value, then: @escaping @Sendable (Value?) -> Void
    ) {
        isBusy = true
        let isTaken = world.background.submit(to: .maintenance) { [self] in
            let value = job()
            loop.execute { [self] in
                isBusy = false
                then(value)
            }
        }
        if isTaken { return }
        isBusy = false
        then(nil)
    }

    // MARK: Mending

    private func repair(_ place: DamagedPlace, of partition: Partition) {
        if !known.contains("\(place)") { meter?.noteDamage() }
        ask(Repair(place: place, partition: partition, replicas: partition.otherReplicas[...]))
    }

    private func ask(_ repair: Repair) {
        guard let broker = repair.replicas.first, !isStopped.load(ordering: .relaxed) else {
            return giveUp(repair)
        }
        isBusy = true
        reader.read(repair.partition, from: repair.place.offset, at: broker) { [self] result in
            isBusy = false
            switch result {
            case .success(let records): write(records, of: broker, repair)
            case .failure(let error): askNext(repair, after: broker, "\(error)")
            }
        }
    }

    private func askNext(_ repair: Repair, after broker: BrokerID, _ refusal: String) {
        var repair = repair
        repair.replicas = repair.replicas.dropFirst()
        repair.refusals.append("broker \(broker): \(refusal)")
        ask(repair)
    }

    private func write(_ records: Bytes, of broker: BrokerID, _ repair: Repair) {
        let (place, log) = (repair.place, repair.partition.log)
        let job = { @Sendable () -> Result<RepairResult, LogError> in
            Result { () throws(LogError) in try log.repair(place, with: records) }
        }
        inBackground(job) { [self] result in
            switch result {
            case .success(.repaired(let count)):
                known.remove("\(place)")
                meter?.noteRepair()
                world.log(
                    .warn,
                    "\(place) was damaged (\(place.reason)): \(count) bytes were repaired "
                        + "from broker \(broker)")
                goOn()
            case .success(.notNeeded): goOn()
            case .success(.doesNotFit):
                askNext(repair, after: broker, "its records are not the same bytes")
            case .failure(let error): askNext(repair, after: broker, "\(error)")
            case nil: askNext(repair, after: broker, "the background queue is full")
            }
        }
    }

    private func giveUp(_ repair: Repair) {
        defer { goOn() }
        if isStopped.load(ordering: .relaxed) { return }
        for suspicion in looks.keys
        where suspicion.partition == repair.partition.id && !repair.refusals.isEmpty {
            looks[suspicion] = loop.now.adding(milliseconds: Self.retryPause)
        }
        if known.count < Self.limit, !known.insert("\(repair.place)").inserted { return }
        let reason =
            repair.refusals.isEmpty
            ? "there is no other replica: restore the file from a copy"
            : "no other replica could help: \(repair.refusals.joined(separator: "; "))"
        world.log(.error, "\(repair.place) is damaged (\(repair.place.reason)), and \(reason)")
    }
}
