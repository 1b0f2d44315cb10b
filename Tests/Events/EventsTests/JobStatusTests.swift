import ApusEventsNode
import ApusTestSupport
import Testing

extension LogTests {
    @Test(
        "a job tells what it is doing and what it has committed",
        arguments: [Backend.store, .client])
    func statusAndMetrics(backend: Backend) async throws {
        let rig = try Rig(backend)
        let input = try await rig.topic("in", partitions: 2)
        var declared = StreamJob(rig.name("job"))
        declared.deadLetters = rig.name("dead")
        let sums: JobWindows<String, Int64> = declared.windows(
            "sums", .tumbling(.milliseconds(100)), grace: .zero, late: nil, key: .utf8,
            value: .integer, combine: +
        ) { _, _ in }
        declared.on(declared.rekey("all", input, key: .utf8) { _, _ in "all" }) {
            try $2.add($1, for: $0, to: sums)
        }
        let (job, step) = (declared, declared.name + "-rekey-all")
        @Sendable func values(_ name: String, _ stage: String? = nil) -> [Double] {
            job.metrics.filter {
                $0.name == name && $0.labels["job"] == job.name && $0.labels["stage"] == stage
            }.map(\.value)
        }
        #expect(job.status.phase == .stopped && job.status.commits == 0)
        let rows = [Row("a", 1, at: 10), Row("a", 2, at: 500), Row("a", 4, at: 20)]
        try await rig.log.append(rows, to: input)
        try await rig.log.append("no number", key: "a", to: raw(input.name), timestamp: 30)
        try await rig.log.running(job) {
            try await eventually { job.status.handledRecords == 7 }
            let status = job.status
            #expect(status.phase == .running && status.reason == nil)
            #expect(status.partitions == [0, 1])
            #expect(status.lateRecords == 1 && status.deadLetters == 1 && status.commits >= 2)
            #expect(values("job-running") == [1])
            #expect(values("job-event-time", job.name) == [500])
        }
        #expect(job.status.phase == .stopped && job.status.reason == nil)
        #expect(job.status.partitions == [])
        #expect(values("job-running") == [0] && values("job-event-time", job.name) == [])
        #expect([step, job.name].map { values("job-handled-records", $0) } == [[4], [3]])
        #expect([step, job.name].map { values("job-late-records", $0) } == [[0], [1]])
        #expect([step, job.name].map { values("job-dead-letters", $0) } == [[1], [0]])
        let commits = values("job-commits", step) + values("job-commits", job.name)
        #expect(commits.reduce(0, +) == Double(job.status.commits))
    }

    @Test("on a store, a second instance says that it waits, and a refusal stays in the status")
    func statusOfWaitingJob() async throws {
        let rig = try Rig(.store)
        let first = try await Counting(rig.log, rig.name("job")).job
        let second = try await Counting(rig.log, rig.name("job")).job
        try await rig.log.running(first) {
            try await eventually { first.status.phase == .running }
            try await rig.log.running(second) {
                try await eventually { second.status.phase == .waiting }
                #expect(second.status.reason?.contains("another instance") == true)
                #expect(second.status.partitions == [])
            }
        }
        var broken = second
        broken.on(numbers(rig.name("missing"))) { _, _, _ in }
        let error = await expect(.unknownTopic) { try await rig.log.run(broken) }
        #expect(broken.status.phase == .stopped && broken.status.reason == error?.description)
    }
}
