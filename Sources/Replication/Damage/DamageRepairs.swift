internal import ApusConnections
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusSettings

/// Checks logs for damage and repairs it, on the loop of `DamageWatch`.
///
/// States: *resting*, with a timer at which the round goes on or the next one begins; *reading* a part of
/// a log in the background; *asking* other brokers for the records of a damaged place, one after another;
/// *writing* what one of them sent. Inputs: time; places that are suspected, which go before the round.
/// One thing is done at a time.
///
/// What is damaged on every replica, or on the only one, is logged and counted, and left as it is.
final class DamageRepairs {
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
    private let scope: Scope
    private let world: World
    private let reader: ReplicaReader
    private let meter: DamageMeter?

    private var isBusy = false
    private var suspicions = Queue<(partition: Partition, offset: Offset, done: Completion?)>()
    /// Called when the suspicion that is being handled is settled.
    private var completion: Completion?
    /// Earliest time each position may be rechecked.
    private var nextChecks: [Suspicion: MonotonicTime] = [:]
    /// Damage that could not be repaired. It is logged and counted once.
    private var unrepaired: Set<String> = []
    private var round: CheckRound?
    private var nextRound = MonotonicTime(nanoseconds: .max)
    /// When a round goes on.
    private var due = MonotonicTime(nanoseconds: .max)
    private let alarm: Alarm

    private var loop: any EventLoop { scope.loop }

    init(
        _ configuration: BrokerConfiguration, view: CurrentView, network: PeerNetwork, world: World,
        meter: DamageMeter?, scope: Scope
    ) {
        settings = configuration.replicas
        self.view = view
        self.world = world
        self.meter = meter
        self.scope = scope
        alarm = Alarm(in: scope)
        reader = ReplicaReader(configuration, view: view, network: network, loop: scope.loop)
    }

    func start() {
        guard let interval = settings.checkInterval else { return }
        due = loop.now.adding(milliseconds: min(interval, Self.firstRound))
        startNext()
    }

    /// Releases the completions, which refer to `DamageWatch`.
    func stop() { (suspicions, completion) = (Queue(), nil) }

    func suspect(_ partition: Partition, at offset: Offset) {
        if partition.isArchived(offset) { return }
        let suspicion = Suspicion(partition: partition.id, offset: offset)
        let now = loop.now
        if let next = nextChecks[suspicion], now < next { return }
        if nextChecks.count >= Self.limit {
            nextChecks = nextChecks.filter { now < $0.value }
            if nextChecks.count >= Self.limit { return }
        }
        nextChecks[suspicion] = now.adding(milliseconds: Self.patience)
        enqueue(partition, at: offset, then: nil)
    }

    func enqueue(_ partition: Partition, at offset: Offset, then done: Completion?) {
        suspicions.append((partition, offset, done))
        startNext()
    }

    // MARK: What is next

    private func startNext() {
        if isBusy { return }
        completion.take()?()
        if let (partition, offset, done) = suspicions.popFirst() {
            completion = done
            return check(at: offset, of: partition)
        }
        if due <= loop.now { return continueRound() }
        if due.nanoseconds != .max { alarm.set(noLaterThan: due) { [self] in startNext() } }
    }

    private func check(at offset: Offset, of partition: Partition) {
        let job = { @Sendable () -> DamagedPlace? in
            // What cannot be read at all has been said.
            let part = try? partition.currentLog.check(
                from: offset, byteCount: Self.partBytes.upperBound, isClosedOnly: false)
            if case .damaged(let place)? = part { return place }
            return nil
        }
        inBackground(job) { [self] place in
            if let place = place ?? nil { return repair(place, of: partition) }
            startNext()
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
                return startNext()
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
            startNext()
        }
    }

    /// - Parameter then: gets nil if the lane is full.
    private func inBackground<Value: Sendable>(
        _ job: @escaping @Sendable () -> Value, then: @escaping (Value?) -> Void
    ) {
        isBusy = true
        let isTaken = scope.submit(to: .maintenance, of: world.background, job) { [self] value in
            isBusy = false
            then(value)
        }
        if isTaken { return }
        isBusy = false
        then(nil)
    }

    // MARK: Repairing

    private func repair(_ place: DamagedPlace, of partition: Partition) {
        if !unrepaired.contains("\(place)") { meter?.noteDamage() }
        ask(Repair(place: place, partition: partition, replicas: partition.otherReplicas[...]))
    }

    private func ask(_ repair: Repair) {
        guard let broker = repair.replicas.first else { return giveUp(repair) }
        isBusy = true
        let completion = scope.whileOpen { [self] (result: Result<Bytes, ReplicaReadError>) in
            isBusy = false
            switch result {
            case .success(let records): write(records, of: broker, repair)
            case .failure(let error): askNext(repair, after: broker, "\(error)")
            }
        }
        reader.read(repair.partition, from: repair.place.offset, at: broker, completion)
    }

    private func askNext(_ repair: Repair, after broker: BrokerID, _ refusal: String) {
        var repair = repair
        repair.replicas = repair.replicas.dropFirst()
        repair.refusals.append("broker \(broker): \(refusal)")
        ask(repair)
    }

    private func write(_ records: Bytes, of broker: BrokerID, _ repair: Repair) {
        let (place, log) = (repair.place, repair.partition.currentLog)
        let job = { @Sendable () -> Result<RepairResult, LogError> in
            Result { () throws(LogError) in try log.repair(place, with: records) }
        }
        inBackground(job) { [self] result in
            switch result {
            case .success(.repaired(let count)):
                unrepaired.remove("\(place)")
                meter?.noteRepair()
                world.log(
                    .warn,
                    "\(place) was damaged (\(place.reason)): \(count) bytes were repaired "
                        + "from broker \(broker)")
                startNext()
            case .success(.notNeeded): startNext()
            case .success(.doesNotFit):
                askNext(repair, after: broker, "its records are not the same bytes")
            case .failure(let error): askNext(repair, after: broker, "\(error)")
            case nil: askNext(repair, after: broker, "the background queue is full")
            }
        }
    }

    private func giveUp(_ repair: Repair) {
        defer { startNext() }
        for suspicion in nextChecks.keys
        where suspicion.partition == repair.partition.id && !repair.refusals.isEmpty {
            nextChecks[suspicion] = loop.now.adding(milliseconds: Self.retryPause)
        }
        if unrepaired.count < Self.limit, !unrepaired.insert("\(repair.place)").inserted { return }
        let reason =
            repair.refusals.isEmpty
            ? "there is no other replica: restore the file from a copy"
            : "no other replica could help: \(repair.refusals.joined(separator: "; "))"
        world.log(.error, "\(repair.place) is damaged (\(repair.place.reason)), and \(reason)")
    }
}
