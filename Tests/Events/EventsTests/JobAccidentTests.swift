import ApusEventsNode
import ApusTestSupport
import Testing

extension LogTests {
    @Test(
        "a state that has got more partitions with its input is refused",
        arguments: [Backend.store, .client])
    func stateGrownWithInput(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let (log, job) = (site.rig.log, site.job(.input("a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        for topic in [site.topic("a"), site.state] { try await site.rig.grow(topic, to: 3) }
        try await site.feed(2)
        let error = await expect(.partitionsDiffer) { try await log.run(job, until: .end) }
        #expect(error?.message.contains("log.reset(job)") == true)
        #expect(try await site.results() == ["sum 1"])
    }

    @Test(
        "a job without state cannot take an input out of its last step",
        arguments: [Backend.store, .client])
    func lastStepRemoved(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let (log, output) = (site.rig.log, site.output)
        func copying(_ name: String, throughStep: Bool) -> StreamJob {
            var job = StreamJob(site.name)
            let input = throughStep ? job.rekey(name, site.topic(name)) : site.topic(name)
            job.on(input) { try $2.append($1, key: "\(name) \($0)", to: output) }
            return job
        }
        try await site.feed(1)
        try await log.run(copying("a", throughStep: true), until: .end)
        let direct = copying("a", throughStep: false)
        await expect(.invalidArgument) { try await log.run(direct, until: .end) }
        try await log.run(copying("b", throughStep: false), until: .end)
        #expect(try await site.results() == ["a 1; b 10"])
        try await log.reset(direct)
        try await log.run(direct, until: .end)
        #expect(try await site.results() == ["a 1 1; b 10"])
    }

    @Test(
        "a job that reads only a step notices that its state is missing",
        arguments: [Backend.store, .client])
    func stateAfterStepDeleted(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let (log, job) = (site.rig.log, site.job(.step("x", of: "a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        try await site.rig.delete(site.state)
        try await site.feed(2)
        await expect(.unknownTopic) { try await log.run(job, until: .end) }
        #expect(try await site.results() == ["x 1"])
    }

    @Test(
        "a lost state is noticed when the input that it had is gone too", arguments: [false, true])
    func stateLostAfterRetention(isCreatedAgain: Bool) async throws {
        let site = try await Deployment(.client)
        let (log, job) = (site.rig.log, site.job(.input("a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        let admin = try #require(site.rig.kafka).admin
        try await site.rig.kafka?.deleteRecords(before: admin.committedOffsets(of: site.name))
        try await site.rig.delete(site.state)
        if isCreatedAgain {
            try await log.ensure(site.state, partitions: 2, keeping: .newestPerKey)
        }
        try await site.feed(2)
        await expect(.unknownTopic) { try await log.run(job, until: .end) }
        #expect(try await site.results() == ["sum 1"])
    }
}
