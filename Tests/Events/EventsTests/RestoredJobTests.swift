import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEvents

extension Rig {
    /// Creates the topic again with these records, as a restore does: with a new id, and without gaps.
    fileprivate func restore(_ topic: Numbers, from records: some Sequence<LogRecord>) async throws
    {
        let partitions = try await log.backend.describe(topic.name).partitions
        try await log.backend.delete(topic.name)
        try await log.ensure(
            topic, partitions: partitions,
            keeping: topic.name.hasSuffix("-state") ? .newestPerKey : .forever)
        try await log.append { output in
            for record in records {
                let copy = NewRecord(record.value, key: record.key, timestamp: record.timestamp)
                output.append(copy, to: topic.name, partition: record.partition)
            }
        }
    }
}

extension Deployment {
    /// Runs the job on two batches, and then puts these topics back to how they were after the first.
    fileprivate func runAndPutBack(_ names: [String], of job: StreamJob) async throws {
        try await feed(1)
        try await rig.log.run(job, until: .end)
        var saved: [[LogRecord]] = []
        for name in names { saved.append(try await rig.log.records(of: rig.name(name))) }
        try await feed(2)
        try await rig.log.run(job, until: .end)
        for (name, records) in zip(names, saved) {
            try await rig.restore(topic(name), from: records)
        }
    }

    fileprivate func finish(
        _ job: StreamJob, with wanted: String, at location: SourceLocation = #_sourceLocation
    ) async throws {
        try await feed(3)
        try await rig.log.run(job, until: .end)
        let found = try await results()
        #expect(found == [wanted], sourceLocation: location)
    }

    fileprivate func expectRefusal(
        of job: StreamJob, _ refusal: EventLogError.Refusal, naming remedy: String,
        at location: SourceLocation = #_sourceLocation
    ) async {
        let error = await expect(.offsetOutOfRange, at: location) {
            try await rig.log.run(job, until: .end)
        }
        #expect(error?.refusal == refusal, sourceLocation: location)
        #expect(error?.message.contains(remedy) == true, sourceLocation: location)
    }
}

extension LogTests {
    @Test(
        "an older state goes on from its own position, unless the job is reset",
        arguments: [Backend.store, .client], [false, true])
    func restoredState(backend: Backend, isReset: Bool) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.input("a"))
        try await site.runAndPutBack(["job-state"], of: job)
        if isReset { try await site.rig.log.reset(site.name, in: site.topic("a"), to: .latest) }
        try await site.finish(job, with: isReset ? "sum 1 3 5" : "sum 1 3 3 7")
    }

    @Test(
        "an empty partition of a restored state is not taken for a state that was created again",
        arguments: [false, true])
    func emptyPartitionOfState(isRestored: Bool) async throws {
        let rig = try Rig(.client)
        let input = try await rig.topic("in", partitions: 2)
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        job.addUp(input, into: output)
        let state = numbers(job.name + "-state")
        try await rig.log.append(values: 0..<20, to: input)
        try await rig.log.run(job, until: .end)
        // Partition 1 shows the restore only in its older progress, as after another instance's commit.
        // So the job knows no more than an instance that has only partition 0.
        let old = try await rig.log.records(of: state.name).filter { $0.partition == 1 }
        try await rig.restore(state, from: isRestored ? old : [])
        let last = try #require(old.last?.value)
        var progress = try StageProgress(stored: last.bytes)
        progress.stateTopicID = try await rig.log.backend.describe(state.name).id
        let newer =
            old.dropLast().map { NewRecord($0.value, key: $0.key) }
            + [NewRecord(RecordBytes(progress.stored), key: StoredProgress.key(.progress))]
        try await rig.log.append { $0.append(newer, to: Place(state.name, 1)) }
        guard isRestored else {
            await expect(.unknownTopic) { try await rig.log.run(job, until: .end) }
            return
        }
        try await rig.log.run(job, until: .end)
        let repeated = try await rig.log.records(of: input.name).count { $0.partition == 0 }
        #expect(try await rig.log.rows(output).count == 20 + repeated && repeated > 0)
    }

    @Test(
        "an older state whose input is gone is refused until that is skipped",
        arguments: [Backend.store, .client])
    func restoredStateWithoutInput(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.input("a"))
        let input = site.topic("a")
        try await site.runAndPutBack(["job-state"], of: job)
        for (number, end) in try await site.rig.log.backend.positions(of: site.name, in: input.name)
        {
            try await site.rig.log.backend.trim(before: [Place(input.name, number): end])
        }
        await site.expectRefusal(of: job, .deletedInput, naming: "skipDeletedRecords")
        try await site.rig.log.skipDeletedRecords(for: site.name, in: input)
        try await site.finish(job, with: "sum 1 3 5")
    }

    @Test(
        "the states of a step and its reader are right together, and refused apart",
        arguments: [Backend.store, .client],
        [["job-state"], ["job-rekey-x-state"], ["job-state", "job-rekey-x-state"]])
    func restoredStep(backend: Backend, names: [String]) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.step("x", of: "a"))
        try await site.runAndPutBack(names, of: job)
        if names.count == 2 { return try await site.finish(job, with: "x 1 3 3 7") }
        try await site.feed(3)
        await site.expectRefusal(of: job, .lostRekeyedRecords, naming: "log.reset(job)")
    }

    @Test(
        "no stage commits anything before another refuses a restore",
        arguments: [Backend.store, .client])
    func refusalBeforeAnyCommit(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.step("x", of: "a"), .input("b"))
        try await site.runAndPutBack(["job-rekey-x-state"], of: job)
        let before = [try await site.resultCount, job.status.commits]
        try await site.rig.log.append([Row("k0", 1, at: 9000)], to: site.topic("b"))
        let run = Task { try await site.rig.log.run(job) }
        let error = await expect(.offsetOutOfRange) { try await run.value }
        #expect(error?.refusal == .lostRekeyedRecords)
        let after = [try await site.resultCount, job.status.commits]
        #expect(after == before)
    }

    @Test(
        "a state that was created again is refused, until the job is moved on purpose",
        arguments: [Backend.store, .client])
    func stateCreatedAgain(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.input("a"))
        try await site.runAndPutBack([], of: job)
        try await site.rig.restore(site.state, from: [])
        let error = await expect(.unknownTopic) { try await site.rig.log.run(job, until: .end) }
        #expect(error?.refusal == .lostState)
        try await site.rig.log.reset(site.name, in: site.topic("a"), to: .latest)
        try await site.finish(job, with: "sum 1 3 4")
    }

    @Test(
        "an older input is refused, and a reset reaches the step that reads it",
        arguments: [Backend.store, .client])
    func restoredInput(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.step("x", of: "a"))
        try await site.runAndPutBack(["a"], of: job)
        await site.expectRefusal(
            of: job, .divergedInput, naming: "log.reset(job, in:, partitions:, to:)")
        try await site.rig.log.reset(site.name, in: site.topic("a"), to: .latest)
        try await site.finish(job, with: "x 1 3 7")
    }

    @Test(
        "a restored input is not counted twice, and a new one is read whole",
        arguments: [Backend.store, .client], [false, true])
    func restoredOrNewInput(backend: Backend, isNew: Bool) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.input("a"))
        try await site.runAndPutBack([], of: job)
        let records = try await site.rig.log.records(of: site.topic("a").name)
        try await site.rig.restore(
            site.topic("a"), from: records.filter { !isNew && $0.offset > 0 })
        try await site.finish(job, with: "sum 1 3 7")
    }

    @Test(
        "a job that has never run can be moved in the input of a step",
        arguments: [Backend.store, .client])
    func resetBeforeFirstRun(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.step("x", of: "a"))
        try await site.feed(1)
        try await site.rig.log.reset(job, in: site.topic("a"), to: .latest)
        try await site.finish(job, with: "x 4")
    }

    @Test(
        "skipping deleted records moves only the partitions that have lost some",
        arguments: [Backend.store, .client])
    func skippingDeleted(backend: Backend) async throws {
        let rig = try Rig(backend)
        let log = rig.log
        let topic = try await rig.topic("a", partitions: 2)
        let name = rig.name("c")
        try await log.append(values: 0..<20, to: topic)
        _ = try await log.rest(of: topic, as: name)
        try await log.append(values: 20..<40, to: topic)
        let ends = try await log.backend.offsets(of: topic.name, at: .latest)
        try await log.backend.trim(before: [Place(topic.name, 1): ends[1] - 1])
        let errors = [
            await expect(.offsetOutOfRange) { _ = try await log.rest(of: topic, as: name) },
            await expect(.offsetOutOfRange) {
                try await log.transform(topic, as: name, until: .end) { _, _ in }
            },
        ]
        #expect(
            errors.allSatisfy {
                $0?.message.contains("partition 1 of \(topic.name); to go on") == true
            })
        try await log.skipDeletedRecords(for: name, in: topic)
        let rest = try await log.rest(of: topic, as: name)
        #expect(rest.min() ?? 0 >= 20)
    }
}

@Suite("A job after a restore", .timeLimit(.minutes(5))) struct RestoredJobTests {
    private let bench: JobBench
    private let site: Deployment
    private let job: StreamJob

    init() async throws {
        bench = try JobBench()
        site = try await Deployment(bench.rig)
        job = site.job(.input("a"))
    }

    @Test(
        "it warns once of output that it repeats or that is missing",
        arguments: [("job-state", "repeats the output"), ("out", "lacks")])
    func warnings(name: String, words: String) async throws {
        try await site.runAndPutBack([name], of: job)
        #expect(bench.warnings(with: "the job") == [])
        for _ in 0..<2 { try await bench.log.run(job, until: .end) }
        #expect(bench.warnings(with: words).count == 1)
    }

    @Test(
        "a record that one stage writes after the restore does not pass for another stage's",
        arguments: [false, true])
    func equalOutputOfTwoStages(isLost: Bool) async throws {
        let backend = bench.log.backend
        var output = EventOutput()
        try output.append(1, key: "k", to: site.output, timestamp: 5)
        func commit(_ firstEnds: OutputWatch.FirstEnds) async throws -> OutputProgress? {
            var watch = OutputWatch(backend, firstEnds)
            await watch.add(output.parts)
            try await backend.append(output)
            return watch.outputs[site.output.name]
        }
        let ofStep = try #require(try await commit(.init([:])))
        let saved = try await bench.log.records(of: site.output.name)
        try await bench.rig.restore(site.output, from: isLost ? [] : saved)
        // The last stage commits before the steps are loaded.
        let firstEnds = OutputWatch.FirstEnds([:])
        _ = try await commit(firstEnds)
        var watch = OutputWatch(backend, firstEnds)
        let lacksResults = await watch.check(site.output.name, against: ofStep)
        #expect(lacksResults == isLost)
    }

    /// A job seed says that results "are missing", and that "the restore has taken" them. The check goes by the
    /// size, so the records of a transaction that the restore has aborted hide a loss in the same way.
    @Test("an output that has lost a result and kept its id is noticed", arguments: [false, true])
    func hiddenLoss(hasOtherWriter: Bool) async throws {
        let backend = bench.log.backend
        var lost = EventOutput()
        try lost.append(1, key: "k", to: site.output, timestamp: 5)
        var before = OutputWatch(backend, .init([:]))
        await before.add(lost.parts)
        let stored = try #require(before.outputs[site.output.name])
        if hasOtherWriter {
            var other = EventOutput()
            try other.append(2, key: "other", to: site.output, timestamp: 6)
            try await backend.append(other)
        }
        var watch = OutputWatch(backend, .init([:]))
        let lacksResults = await watch.check(site.output.name, against: stored)
        withKnownIssue("another instance has filled the output before this one loads") {
            #expect(lacksResults)
        } when: {
            hasOtherWriter
        }
    }

    @Test("it warns of repeats if only its step shows that it has run")
    func emptyStateBesideStep() async throws {
        func copying(failsAt wrong: Int64?) -> StreamJob {
            var job = StreamJob(site.name)
            job.on(job.rekey("x", site.topic("a"))) { [site] key, value, context in
                if value == wrong { throw Failure() }
                try context.append(value, key: key, to: site.output)
            }
            return job
        }
        try await site.feed(1, 2, keys: ["k"])
        // A run that fails leaves the parcels in the step's topic.
        await #expect(throws: Failure.self) {
            try await bench.log.run(copying(failsAt: 2), until: .end)
        }
        try await bench.rig.restore(site.state, from: [])
        try await #require(bench.rig.store).cursor(named: site.name).delete()
        try await bench.log.run(copying(failsAt: nil), until: .end)
        #expect(try await bench.log.rows(site.output).map(\.value) == [1, 1, 2])
        #expect(bench.warnings(with: "repeats").count == 1)
    }

    @Test("a reset of one partition leaves the job's place in the others")
    func resetOfOnePartition() async throws {
        let input = try await bench.rig.topic("two", partitions: 2)
        var job = StreamJob("parts")
        job.addUp(input, into: try await bench.rig.topic("sums"))
        try await bench.log.append(values: 0..<20, to: input)
        let second = try await bench.log.records(of: input.name).count { $0.partition == 1 }
        await expect(.invalidArgument) {
            try await bench.log.reset(job, in: input, partitions: [2], to: .latest)
        }
        try await bench.log.reset(job, in: input, partitions: [0], to: .latest)
        try await bench.log.run(job, until: .end)
        #expect(job.status.handledRecords == second && second < 20)
    }

    @Test("a state with a part of a transaction is refused")
    func torn() async throws {
        try await site.runAndPutBack([], of: job)
        let records = try await bench.log.records(of: site.state.name)
        try await bench.rig.restore(site.state, from: records.dropLast(3))
        await site.expectRefusal(of: job, .tornState, naming: "a part of a transaction")
    }

    @Test("a load that has lost its partitions may end within a transaction, and refuses nothing")
    func tornAfterRevocation() async throws {
        try await site.runAndPutBack([], of: job)
        let records = try await bench.log.records(of: site.state.name)
        try await bench.rig.restore(site.state, from: records.dropLast(3))
        let error = await #expect(throws: EventLogError.self) {
            try await EventLog(RevokedBackend(base: bench.log.backend)).run(job, until: .end)
        }
        #expect(error?.message == RevokedBackend.end)
    }

    @Test("a state is refused wherever a commit of joins, windows and timers was cut")
    func tornAnywhere() async throws {
        let job = site.job(.leftJoin("pairs"), .windows("sums"), .timers("alarms"))
        for batch: Int64 in [1, 2] {
            try await site.feed(batch, keys: ["k"])
            try await bench.log.run(job, until: .end)
        }
        let records = try await bench.log.records(of: site.state.name)
        let partition = try #require(records.first).partition
        let own = records.filter { $0.partition == partition }
        let cuts = own.indices.filter { own[$0].key != StoredProgress.key(.progress) }
        #expect(cuts.contains { own[$0].value == nil })
        for cut in cuts {
            try await bench.rig.restore(site.state, from: own[...cut])
            await site.expectRefusal(of: job, .tornState, naming: "a part of a transaction")
        }
    }

    @Test("a position that an earlier release has stored since is believed, and then removed")
    func earlierRelease() async throws {
        try await site.runAndPutBack([], of: job)
        let own = [StoredProgress.key(.progress), StoredProgress.key(.commitStart)]
        let first = try await bench.log.records(of: site.state.name).filter {
            own.contains($0.key ?? "")
        }
        try await bench.log.append { output in
            for record in first where record.key == own[0] {
                let progress = try StageProgress(stored: record.value?.bytes ?? .empty)
                for (topic, input) in progress.inputs {
                    output.append(
                        NewRecord(
                            RecordBytes(input.storedPosition),
                            key: StoredProgress.key(.position, topic)), to: site.state.name,
                        partition: record.partition)
                }
            }
            for record in first.reversed() {
                output.append(
                    NewRecord(record.value, key: record.key), to: site.state.name,
                    partition: record.partition)
            }
        }
        try await bench.log.reset(site.name, in: site.topic("a"), to: .earliest)
        try await site.finish(job, with: "sum 1 3 7")
        try await bench.log.run(job, until: .end)
        #expect(try await site.results() == ["sum 1 3 7"])
    }

    @Test("a replay warns if compaction has removed a value of its time", arguments: [15, 35])
    func compactedTable(time: Int64) async throws {
        let prices = numbers("prices")
        var settings = TopicSettings.compacted
        settings.segmentBytes = 1024
        settings.compaction.dirtyRatio = 0
        let store = try #require(bench.rig.store)
        _ = try await store.openTopic(prices.name, settings: settings)
        try await bench.log.append(
            [Row("a", 1, at: 5), Row("k", 1, at: 10), Row("k", 2, at: 20)], to: prices)
        // These close the segment.
        for value in 20..<50 as Range<Int64> {
            try await bench.log.append(values: [value], to: prices)
        }
        try await store.runHousekeeping()
        let orders = try await bench.rig.topic("orders")
        var job = StreamJob("replay")
        let table = job.table(prices)
        job.on(orders) { key, _, context in _ = try context.get(key, from: table) }
        try await bench.run(job, on: [Row("k", 1, at: time)], in: orders)
        #expect(bench.warnings(with: "lacks the older values").count == (time < 20 ? 1 : 0))
    }
}
