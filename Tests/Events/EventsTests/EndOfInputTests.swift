import ApusEventsNode
import ApusTestSupport
import Testing

extension LogTests {
    @Test(
        "windows close at the end of the input by choice, those of steps first",
        arguments: [Backend.store, .client], [false, true])
    func closingAtEnd(backend: Backend, hasRunBefore: Bool) async throws {
        let rig = try Rig(backend)
        let input = try await rig.topic("in", partitions: 3)
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        let outer = job.rekey("outer", key: .utf8, value: .integer) { (step, out: Numbers) in
            let inner = step.rekey("inner", key: .utf8, value: .integer) { $0.sum(input, into: $1) }
            step.on(inner) { try $2.append($1, key: "all", to: out) }
        }
        job.sum(outer, into: output)
        try await rig.log.append(values: [1, 2, 3, 4, 150], to: input)
        if hasRunBefore {
            try await rig.log.run(job, until: .end)
            #expect(try await rig.log.rows(output) == [])
        }
        job.closesWindowsAtEnd = true
        for _ in 0..<2 {
            try await rig.log.run(job, until: .end)
            let rows = try await rig.log.rows(output)
            #expect(rows == [Row("all", 10, at: 99), Row("all", 150, at: 199)])
        }
    }

    @Test("today's window closes on a broker, and has the records behind an open transaction")
    func closingToday() async throws {
        let rig = try Rig(.client)
        let input = try await rig.topic("in")
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        job.closesWindowsAtEnd = true
        job.sum(input, into: output, size: .seconds(1_000_000_000))
        let run = try await #require(rig.kafka).transaction(id: rig.name("open")) { [job] in
            try await $0.send(
                1, key: "a", to: KafkaTopic<String, Int64>(input.name, key: .utf8, value: .integer))
            try await rig.log.append(10, key: "a", to: input)
            let run = Task { try await rig.log.run(job, until: .end) }
            try await eventually { job.status.commits > 0 }
            return run
        }
        try await run.value
        #expect(try await rig.log.rows(output).map(\.value) == [11])
    }

    @Test(
        "a run to the end has what the clock has closed in a step since the last run",
        arguments: [Backend.store, .client])
    func quietStepBetweenRuns(backend: Backend) async throws {
        let rig = try Rig(backend)
        let clock = SkippingClock()
        let log = try rig.log(with: clock)
        let input = try await rig.topic("in", partitions: 2)
        let output = try await rig.topic("out")
        var job = StreamJob(rig.name("job"))
        job.quietAfter = .seconds(600)
        let outer = job.rekey("outer", key: .utf8, value: .integer) { (step, out: Numbers) in
            let inner = step.rekey("inner", key: .utf8, value: .integer) { $0.sum(input, into: $1) }
            step.on(inner) { try $2.append($1, key: $0, to: out) }
        }
        job.on(outer) { try $2.append($1, key: $0, to: output) }
        try await log.append(values: [7], to: input)
        for expected in [[], [Row("k7", 7, at: 99)]] {
            try await log.run(job, until: .end)
            let rows = try await log.rows(output)
            #expect(rows == expected)
            clock.skip(milliseconds: 1_200_000)
        }
    }
}

@Suite("A job that closes its windows at the end", .timeLimit(.minutes(5))) struct EndOfInputTests {
    @Test("a window that ends in the future stays closed, whatever the futureTolerance")
    func closedBeforeItsEnd() async throws {
        let bench = try JobBench()
        let input = try await bench.rig.topic("in")
        let output = try await bench.rig.topic("out")
        var job = StreamJob("job")
        job.closesWindowsAtEnd = true
        job.futureTolerance = .seconds(60)
        job.sum(input, into: output, grace: .seconds(86_400))
        let rows = [1, 2, 4].map { [now = LogStore.now] in Row("a", $0, at: now) }
        try await bench.run(job, on: rows, in: input, restarts: true)
        #expect(try await bench.log.rows(output).map(\.value) == [1])
    }

    @Test("an outer join gives its last results, and a later record for a closed window is late")
    func joinAndLateRecord() async throws {
        let bench = try JobBench { $0.roundCalls = 1 }
        let left = try await bench.rig.topic("left")
        let right = try await bench.rig.topic("right")
        let output = try await bench.rig.topic("out")
        var job = StreamJob("job")
        job.closesWindowsAtEnd = true
        job.sum(left, into: output)
        job.outerJoin("pairs", left, right, within: .seconds(9), grace: .zero, late: nil) {
            try $3.append(($1 ?? 0) + ($2 ?? 0), key: "joined \($0)", to: output)
        }
        try await bench.log.append([Row("b", 2, at: 20)], to: right)
        try await bench.run(job, on: [Row("a", 1, at: 10)], in: left)
        try await bench.run(job, on: [Row("a", 5, at: 11)], in: left)
        let expected = [
            Row("a", 1, at: 99), Row("joined a", 1, at: 10), Row("joined b", 2, at: 20),
        ]
        #expect(try await bench.log.rows(output) == expected)
        #expect(job.status.lateRecords == 2)
    }

    @Test("a window stays closed if its last record was ahead of the clock, within the tolerance")
    func closedAfterEarlyRecord() async throws {
        let bench = try JobBench()
        let (input, output) = (try await bench.rig.topic("in"), try await bench.rig.topic("out"))
        let day: Int64 = 86_400_000
        let morning = (LogStore.now / day + 1) * day + 3_600_000
        bench.clock.skip(milliseconds: morning - LogStore.now)
        var job = StreamJob("job")
        job.closesWindowsAtEnd = true
        job.sum(input, into: output, size: .milliseconds(day), grace: .zero)
        let rows = [Row("a", 1, at: morning + 300_000), Row("a", 2, at: morning)]
        try await bench.run(job, on: rows, in: input, restarts: true)
        #expect(try await bench.log.rows(output).map(\.value) == [1])
        #expect(job.status.lateRecords == 1)
    }
}
