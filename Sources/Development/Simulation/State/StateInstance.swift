internal import ApusClient
internal import ApusEvents
internal import ApusEventsClient
internal import ApusEventsState
internal import ApusNetworking
internal import ApusPrimitives

/// A machine that runs the program of a `StateSeed`, in one process after the other: callers, and a rival for one lease.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class StateInstance: @unchecked Sendable {
    private static let callers = 3

    let name: String
    var isSecondVersion = false
    /// Each run takes one of these.
    var snapshotBytes = [500, 3000, 20_000]
    private(set) var process: ClientProcess?
    /// How many of its reads and writes have succeeded.
    private(set) var successes = 0
    /// Whether it works under the lease, and has not been paused since it asked for it.
    private(set) var isSureOfLease = false
    /// Whether another instance is. The seed sets it.
    var hasRival: () -> Bool = { false }
    /// Whether its log has been made to lose commands, and whether it has stopped for that.
    var expectsLoss = false
    private(set) var hasNoticedLoss = false
    private var pauses = 0
    /// The write with an id that each caller has not finished. It outlasts the process, as if it were on disk.
    private var unfinished: [Int: StateLedger.Write] = [:]
    private let scene: ClusterScene
    private let ledger: StateLedger
    private let sabotage: Sabotage

    init(_ name: String, in scene: ClusterScene, ledger: StateLedger, sabotage: Sabotage) {
        self.name = name
        self.scene = scene
        self.ledger = ledger
        self.sabotage = sabotage
    }

    func start(seed: UInt64, hasDefaultTimeouts: Bool) {
        let process = ClientProcess(
            name, on: scene.fabric, judge: scene.judge, trace: scene.trace, seed: seed)
        self.process = process
        var settings = KafkaSettings(scene.nodes.map(\.endpoint.description).joined(separator: ","))
        settings.closeTimeout = .seconds(3)
        if !hasDefaultTimeouts {
            settings.requestTimeout = .seconds(2)
            settings.connectTimeout = .seconds(1)
            // The producer gives up, and the instance sends its batch again.
            settings.producer.deliveryTimeout = .seconds(3)
        }
        process.start { [self, settings] in
            try await process.run(settings) { process, kafka in
                let log = kafka.log(in: EventRuntime(process))
                while true {
                    do {
                        try await isSecondVersion
                            ? run(CountingRegisters(), on: log, process)
                            : run(Registers(), on: log, process)
                    } catch let error as EventLogError where excuses(error) {
                        process.note("starts again: \(error)")
                    }
                    try await process.sleep(milliseconds: 100)
                }
            }
        }
    }

    private func excuses(_ error: EventLogError) -> Bool {
        if error.kind == .decodingFailed, !isSecondVersion, ledger.hasSecondVersion {
            isSecondVersion = true
            ledger.milestones[.stopsOfOldVersions, default: 0] += 1
            return true
        }
        if error.kind == .lostHistory { hasNoticedLoss = true }
        return error.kind == .unavailable || (error.kind == .lostHistory && expectsLoss)
    }

    func pause(until time: MonotonicTime) {
        process?.pause(until: time)
        pauses += 1
        isSureOfLease = false
    }

    /// Cancels its task, and lets time pass until that has ended.
    func stop() throws(Violation) {
        guard let process else { return }
        process.stop()
        try scene.within(60_000, "\(name) ends after its cancellation") { process.hasEnded }
        kill(isSilent: false)
    }

    func kill(isSilent: Bool) {
        process?.discard(isSilent: isSilent)
        process = nil
        isSureOfLease = false
    }

    // MARK: The program

    private func run(_ initial: some RegisterState, on log: EventLog, _ process: ClientProcess)
        async throws
    {
        var options = ReplicatedStateOptions()
        options.timeout = .seconds(process.random.pick([1, 4, 30]))
        options.snapshotBytes = process.random.pick(snapshotBytes)
        options.rememberedIDs = process.random.pick([8, 200, 200])
        options.chunkBytes = process.random.pick([200, 4000])
        let state = try await log.replicate(initial, as: "registers", options: options)
        let ending = await withThrowingTaskGroup { group in
            for caller in 0..<Self.callers {
                group.addTask { [self] in while true { try await call(state, as: caller, process) }
                }
            }
            group.addTask { [self] in while true { try await work(state, process) } }
            defer { group.cancelAll() }
            return await group.nextResult()
        }
        await state.close()
        try ending?.get()
    }

    private func call<State: RegisterState>(
        _ state: Replicated<State>, as caller: Int, _ process: ClientProcess
    )
        async throws
    {
        let random = process.random
        try await process.sleep(milliseconds: Int64(random.below(random.pick([2, 100, 400]))))
        let register = random.below(StateLedger.registerCount)
        try await passingOutages {
            if let write = unfinished[caller] {
                ledger.milestones[.retries, default: 0] += 1
                try await submit(write, to: state, as: caller, process)
            } else if random.below(2) == 0 {
                let begin = ledger.tick()
                let body = { (state: State) in state.registers.values[register] ?? 0 }
                let value =
                    sabotage == .readWithoutBarrier
                    ? try state.readStale(body) : try await state.read(body)
                ledger.read(value, of: register, since: begin)
            } else if let novelty = State.novelty, random.below(100) == 0 {
                try await state.submit(novelty)
            } else {
                var write = ledger.beginWrite(to: register, compares: random.below(2) == 0)
                if random.below(2) == 0 {
                    write.id = CommandID(
                        "\(write.value)", createdAt: process.world.clock.wall().rawValue)
                }
                try await submit(write, to: state, as: caller, process)
            }
            successes += 1
        }
    }

    private func submit<State: RegisterState>(
        _ write: StateLedger.Write, to state: Replicated<State>, as caller: Int,
        _ process: ClientProcess
    ) async throws {
        var again = write
        again.mayBeApplied = true
        if sabotage == .retryAppliedTwice, let id = write.id {
            again.id = CommandID(id.name + "+", createdAt: id.createdAt)
        }
        if write.id != nil { unfinished[caller] = again }
        let command = State.command(write.change)
        do {
            let found =
                if let id = write.id { try await state.submit(command, id: id) } else {
                    try await state.submit(command)
                }
            ledger.finish(write, found: found)
            unfinished[caller] = nil
        } catch let error as EventLogError where error.kind == .outcomeUnknown {
            process.note("does not know of \(write.value): \(error)")
            ledger.milestones[.unknownOutcomes, default: 0] += 1
            // Without a cause, the id is too old to tell.
            if error.cause == nil { unfinished[caller] = nil }
            throw error
        } catch {
            if !write.mayBeApplied {
                ledger.withdraw(write)
                unfinished[caller] = nil
            }
            throw error
        }
    }

    private func work<State: RegisterState>(_ state: Replicated<State>, _ process: ClientProcess)
        async throws
    {
        try await process.sleep(milliseconds: Int64(process.random.below(500)))
        let pausesBefore = pauses
        do {
            try await state.withLease("work", duration: .seconds(2)) { [self] lease in
                ledger.granted(lease)
                isSureOfLease = pauses == pausesBefore
                defer { isSureOfLease = false }
                scene.judge.require(
                    !isSureOfLease || !hasRival(), "\(name) and another work under one lease")
                for _ in 0..<process.random.below(10) {
                    try await passingOutages {
                        let last = try await state.submit(
                            State.command(.stamp(number: lease.number)), under: lease)
                        scene.judge.require(
                            last <= lease.number, "lease \(lease.number) writes after \(last)")
                    }
                    try await process.sleep(milliseconds: 300)
                }
            }
        } catch let error as EventLogError where error.kind == .fenced {
            ledger.milestones[.lostLeases, default: 0] += 1
        }
    }

    private func passingOutages(_ body: () async throws -> Void) async throws {
        do { try await body() } catch let error as EventLogError
            where [.unavailable, .outcomeUnknown].contains(error.kind)
        {}
    }
}
