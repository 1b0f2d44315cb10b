import ApusEventsNode
import ApusTestSupport
import Dispatch
import Testing

extension LogTests {
    @Test(
        "several threads give the results of one, also through a step and after a failure",
        arguments: [Backend.store, .client])
    func threads(backend: Backend) async throws {
        let rig = try Rig(backend)
        let input = try await rig.topic("in", partitions: 5)
        let output = try await rig.topic("out")
        let fails = Watched(true)
        var job = StreamJob(rig.name("job"))
        job.threads = 3
        let byRest = job.rekey("by-rest", input, key: .utf8) { _, value in "k\(value % 7)" }
        job.addUp(byRest, into: output)
        job.on(byRest) { _, value, _ in if value == 100, fails.value { throw Failure() } }
        try await rig.log.append(values: 0..<200, to: input)
        await #expect(throws: Failure()) { try await rig.log.run(job, until: .end) }
        fails.update { $0 = false }
        job.threads = 2
        try await rig.log.run(job, until: .end)
        let rows = (0..<200 as Range<Int64>).map { Row("k\($0 % 7)", $0, at: $0) }
        #expect(try await rig.log.rows(output) == rows.runningTotals)
    }
}

@Suite("A job with several threads", .timeLimit(.minutes(5))) struct JobThreadTests {
    @Test("handlers of different partitions run at the same time")
    func together() async throws {
        let bench = try JobBench()
        let input = try await bench.rig.topic("in", partitions: 2)
        let running = DispatchGroup()
        try await bench.log.append { output in
            for partition in 0..<2 {
                running.enter()
                output.append(NewRecord("1", key: "k"), to: input.name, partition: partition)
            }
        }
        var job = StreamJob("job")
        job.threads = 8
        job.on(raw(input.name)) { _, _, _ in
            running.leave()
            #expect(running.wait(timeout: .now() + .seconds(HangDeadline.seconds)) == .success)
        }
        try await bench.log.run(job, until: .end)
        #expect(job.status.handledRecords == 2)
        job.threads = 0
        await expect(.invalidArgument) { try await bench.log.run(job, until: .end) }
    }
}
