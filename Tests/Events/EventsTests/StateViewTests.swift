import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

/// Sums the values of each key.
private struct Summing {
    let input: Numbers
    let job: StreamJob
    let sums: JobState<String, Int64>

    init(_ rig: Rig) async throws {
        input = try await rig.topic("in", partitions: 3)
        var job = StreamJob(rig.name("job"))
        let sums: JobState<String, Int64> = job.state("sums", key: .utf8, value: .integer)
        job.on(input) { key, value, context in
            let sum = try value + (context.get(key, from: sums) ?? 0)
            try context.set(sum == 0 ? nil : sum, for: key, in: sums)
        }
        (self.job, self.sums) = (job, sums)
    }

    func add(_ values: [String: Int64], in log: EventLog) async throws {
        try await log.append(values.map { Row($0, $1, at: 1) }, to: input)
        try await log.run(job, until: .end)
    }
}

extension JobStateView<String, Int64> {
    fileprivate func all(after: String? = nil, prefix: RecordBytes = "", limit: Int = 100)
        async throws -> [String]
    {
        try await scan(after: after, prefix: prefix, limit: limit).map { "\($0)=\($1)" }
    }
}

extension LogTests {
    @Test("a view has what its job has committed, also after a reset", arguments: Backend.allCases)
    func viewFollowsJob(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (log, summing) = (rig.log, try await Summing(rig))
        // On the nodes, this is another client than the job's.
        let view = try await (rig.kafka?.log ?? log).view(of: summing.sums, in: summing.job)
        #expect(try await view.value(for: "a") == nil)
        await expect(.unknownTopic) {
            _ = try await log.rows(numbers(summing.job.name + "-state"))
        }
        try await summing.add(["a": 1, "ab": 2, "ac": 3, "b": 4, "c": 5, "d": 6], in: log)
        try await eventually { try await view.value(for: "a") == 1 }
        #expect(try await view.all() == ["a=1", "ab=2", "ac=3", "b=4", "c=5", "d=6"])
        try await summing.add(["a": 10, "aa": 7, "ac": -3], in: log)
        #expect(try await view.value(for: "a") == 11)
        #expect(try await view.value(for: "ac") == nil)
        #expect(try await view.all(prefix: "a") == ["a=11", "aa=7", "ab=2"])
        #expect(try await view.all(after: "aa", limit: 2) == ["ab=2", "b=4"])

        try await log.reset(summing.job)
        try await eventually { try await view.all() == [] }
        try await summing.add(["a": -11, "e": 8], in: log)
        try await eventually { try await view.value(for: "e") == 8 }
        #expect(try await view.all() == ["aa=7", "ab=2", "b=4", "c=5", "d=6", "e=8"])
        await view.close()
        await expect(.closed) { _ = try await view.value(for: "a") }
    }

    @Test("many tasks read at once, each what its result has shown", arguments: Backend.allCases)
    func viewIsCaughtUp(backend: Backend) async throws {
        let rig = try Rig(backend)
        let (log, summing, output) = (rig.log, try await Summing(rig), try await rig.topic("out"))
        var job = summing.job
        job.on(summing.input) { key, _, context in
            try context.append(try context.get(key, from: summing.sums) ?? 0, key: key, to: output)
        }
        let running = Task { [job] in try await log.run(job) }
        try await log.append(1, key: "first", to: summing.input)
        try await eventually { try await log.rows(output).count == 1 }
        let view = try await log.view(of: summing.sums, in: job)
        try await withThrowingTaskGroup { group in
            for key in (0..<8).map({ "k\($0)" }) {
                group.addTask {
                    try await log.append(1, key: key, to: summing.input)
                    try await log.read(output) { events in
                        for try await event in events where try event.key == key {
                            let sum = try event.value
                            #expect(try await view.value(for: key) == sum)
                            #expect(try await view.all(prefix: "\(key)") == ["\(key)=\(sum)"])
                            if sum == 3 { break }
                            try await log.append(1, key: key, to: summing.input)
                        }
                    }
                }
            }
            try await group.waitForAll()
        }
        running.cancel()
        _ = await running.result
        await view.close()
    }

    @Test("a view reads a step's state, and refuses a key that several partitions have")
    func viewOfStep() async throws {
        let rig = try Rig(.store)
        let input = try await rig.topic("in", partitions: 2)
        var (job, declared) = (StreamJob(rig.name("job")), nil as JobState<String, Int64>?)
        let moved: Numbers = job.rekey("step", key: .utf8, value: .integer) { step, _ in
            let last: JobState<String, Int64> = step.state(
                "last", key: .utf8, value: .integer, timeToLive: .seconds(60))
            declared = last
            step.on(input) { key, value, context in
                try context.set(value, for: key, in: last)
                try context.set(Int64(context.record.partition), for: "shared", in: last)
            }
        }
        job.on(moved) { _, _, _ in }
        try await rig.log.append(values: 0..<10, to: input)
        try await rig.log.run(job, until: .end)
        let state = try #require(declared)
        let view = try await rig.log.view(of: state, in: job)
        #expect(try await view.all(after: "k7", prefix: "k") == ["k8=8", "k9=9"])
        #expect(try await view.value(for: "shared", partition: 1) == 1)
        await expect(.invalidArgument) { _ = try await view.value(for: "shared") }
        await expect(.invalidArgument) { _ = try await view.all() }
        await expect(.invalidArgument) { _ = try await view.value(for: "k1", partition: 2) }
        await expect(.invalidArgument) { _ = try await rig.log.view(of: state, in: StreamJob("x")) }
    }

    @Test("views and their job share a state directory")
    func viewsInStateDirectory() async throws {
        let (rig, site) = (try Rig(.client), Site())
        var log = rig.log
        log.stateDirectory = site.root
        let summing = try await Summing(rig)
        for sum: Int64 in 1...2 {
            let views = [
                try await log.view(of: summing.sums, in: summing.job),
                try await log.view(of: summing.sums, in: summing.job),
            ]
            try await summing.add(["a": 1], in: log)
            for view in views {
                #expect(try await view.value(for: "a") == sum)
                await view.close()
            }
        }
        #expect(try PosixFileSystem().list(site.root).count == 2)
    }

    @Test("an open transaction neither shows in a view nor holds it up for long")
    func viewPassesOpenTransaction() async throws {
        let rig = try Rig(.client)
        let (kafka, summing) = (try #require(rig.kafka), try await Summing(rig))
        try await summing.add(["a": 1], in: rig.log)
        let view = try await rig.log.view(of: summing.sums, in: summing.job)
        let topic = KafkaTopic<String, Int64>(
            summing.job.name + "-state", key: .utf8, value: .integer)
        await #expect(throws: Failure()) {
            try await kafka.transaction(id: rig.name("open")) { transaction in
                _ = try await transaction.send(5, key: "sums\u{0}\u{1}b", to: topic)
                for _ in 0..<2 { #expect(try await view.all() == ["a=1"]) }
                throw Failure()
            }
        }
        try await summing.add(["a": 1, "c": 1], in: rig.log)
        #expect(try await view.all() == ["a=2", "c=1"])
        await view.close()
    }
}
