import ApusEventsNode
import Testing

@testable import ApusEvents

@Suite("A job that rebalances keep from committing") struct WastedLoadTests {
    @Test("it warns after ten loads in a row without a commit")
    func warning() async throws {
        let bench = try JobBench()
        let (log, input) = (bench.log, try await bench.rig.topic("in", partitions: 1))
        var job = StreamJob(bench.rig.name("job"))
        job.addUp(input, into: try await bench.rig.topic("out"))
        let run = JobRun(job, in: log, until: .cancelled, post: 0)
        let runner = JobRunner(
            try await JobStage(job, isStep: false, log.backend), of: run,
            try await StateLogs(job: job.name, partitions: 1, in: log),
            start: Watched(JobRun.Start())
        )
        let request = WorkRequest(topics: [input.name], name: job.name, instance: nil)
        try await log.backend.work(request) { feed in
            for assignment in 1...16 {
                let inbox = Inbox(assignment: assignment, run.runtime.limits)
                inbox.add(
                    Arrival(
                        assignment: assignment, positions: [Place(input.name, 0): 0], records: []))
                runner.reset()
                _ = try await runner.prepare(inbox, feed)
                if assignment == 5 { try await runner.didCommit(EventOutput(), ends: [:]) }
                #expect(
                    bench.warnings(with: "without a commit").count == (assignment == 16 ? 1 : 0))
            }
        }
    }
}
