import ApusEventsNode
import ApusTestSupport
import Testing

/// What changes around a job: its fellow members, its inputs' partitions and its state topic.
extension LogTests {
    @Test("a change that will be refused fails while the old instance still runs")
    func deployRefusedEarly() async throws {
        let site = try await Deployment(.client)
        let running = try await site.start(site.job(.input("a"), .windows("x")))
        try await site.feed(1)
        try await site.wait(for: "sum 1")
        let changed = site.job(.input("a"), .windows("x", size: 2000))
        await expect(.invalidArgument) { try await site.rig.log.run(changed) }
        try await site.feed(2)
        try await site.wait(for: "sum 1 3; x 1")
        await running.stopRun()
    }

    /// The new input sorts first, so the instances get other ids in the group.
    @Test("named instances are replaced one by one, and rolled back, without a session timeout")
    func deployNamed() async throws {
        let site = try await Deployment(.client)
        let (old, new): ([Deployment.Part], [Deployment.Part]) = (
            [.input("b")], [.input("a"), .input("b")]
        )
        var jobs = [site.job(old), site.job(old)]
        // An instance that stops during a rebalance leaves a group whose shapes cannot be seen.
        func settle() async throws {
            try await eventually { jobs.allSatisfy { $0.status.partitions.count == 1 } }
        }
        var runs = [
            try await site.start(jobs[0], as: "one"), try await site.start(jobs[1], as: "two"),
        ]
        try await site.feed(1)
        try await site.wait(for: "sum 10")
        try await settle()
        let began = ContinuousClock.now
        jobs = [site.job(new), site.job(new)]
        await runs[0].stopRun()
        runs[0] = try await site.start(jobs[0], as: "one", reaching: .waiting)
        try await site.feed(2)
        try await site.wait(for: "sum 10 30")
        await runs[1].stopRun()
        runs[1] = try await site.start(jobs[1], as: "two")
        try await site.wait(for: "sum 10 30 31 33")
        try await settle()
        for run in runs { await run.stopRun() }
        try await site.feed(3)
        runs = [
            try await site.start(site.job(old), as: "one", reaching: .waiting),
            try await site.start(site.job(old), as: "two"),
        ]
        try await site.wait(for: "sum 10 30 31 33 73")
        #expect(.now - began < KafkaSettings("").consumer.sessionTimeout)
        for run in runs { await run.stopRun() }
    }

    @Test("a named instance that waits has given up its predecessor's partitions of the steps")
    func deployNamedWithStep() async throws {
        let site = try await Deployment(.client)
        let (step, admin) = (Deployment.Part.step("x", of: "a"), try #require(site.rig.kafka).admin)
        func membersOfStep() async throws -> Int {
            try await admin.describeGroup("\(site.name)-rekey-x").members.count
        }
        let jobs = [site.job(step), site.job(step)]
        let runs = [
            try await site.start(jobs[0], as: "one"), try await site.start(jobs[1], as: "two"),
        ]
        try await site.feed(1)
        try await site.wait(for: "x 1")
        try await eventually {
            try await membersOfStep() == 2 && jobs.allSatisfy { $0.status.partitions.count == 1 }
        }
        await runs[0].stopRun()
        let began = ContinuousClock.now
        let new = try await site.start(site.job(step, .input("b")), as: "one", reaching: .waiting)
        try await site.feed(2)
        try await site.wait(for: "x 1 3")
        #expect(.now - began < .seconds(40))
        for run in [new, runs[1]] { await run.stopRun() }
    }

    @Test("a named instance that was refused does not hold up the old version")
    func deployNamedRefused() async throws {
        let site = try await Deployment(.client)
        let old = site.job(.input("a"), .windows("x"))
        try await site.feed(1)
        try await site.rig.log.run(old, until: .end)
        await expect(.invalidArgument) {
            try await site.log(as: "one").run(site.job(.input("a"), .state("x")))
        }
        #expect(try await site.rig.kafka?.admin.describeGroup(site.name).members.isEmpty == true)
    }

    @Test(
        "of two new versions that start together, one works", arguments: [Backend.store, .client])
    func deployTwoAtOnce(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let jobs = [site.job(.input("a")), site.job(.input("b"))]
        let runs = jobs.map { job in Task { try await site.rig.log.run(job) } }
        try await eventually { Set(jobs.map(\.status.phase)) == [.running, .waiting] }
        let first = jobs[0].status.phase == .running ? 0 : 1
        try await site.feed(1)
        try await site.wait(for: ["sum 1", "sum 10"][first])
        #expect(jobs[1 - first].status.reason?.contains("instance") == true)
        await runs[first].stopRun()
        try await site.wait(for: ["sum 1 11", "sum 10 11"][first])
        await runs[1 - first].stopRun()
    }

    @Test("a job makes way for a member without a shape, and can be cancelled while it waits")
    func deployBesideShapeless() async throws {
        let site = try await Deployment(.client)
        let (job, seen) = (site.job(.input("a")), Watched(0))
        let running = try await site.start(job)
        try await site.feed(1)
        try await site.wait(for: "sum 1")
        let other = Task {
            try await site.rig.log.transform(site.topic("a"), as: site.name) { batch, _ in
                seen.update { $0 += batch.count }
            }
        }
        try await eventually { job.status.phase == .waiting }
        await (try await site.start(site.job(.input("a")), reaching: .waiting)).stopRun()
        try await site.feed(2)
        try await eventually(every: .milliseconds(20)) {
            try await site.rig.log.lag(of: site.name, in: site.topic("a")) == 0
        }
        #expect(seen.value == Deployment.keys.count)
        await other.stopRun()
        try await site.feed(3)
        try await site.wait(for: "sum 1 5")
        await running.stopRun()
    }

    @Test("instances that start together share a rebalance")
    func deployTogether() async throws {
        let delay = ["group.initial.rebalance.delay.ms": "600000"]
        let node = try await Node.temporary(
            Site.settings.merging(delay) { $1 }, options: Site.options)
        try await withKafka(node.bootstrapServers) { kafka in
            let site = try await Deployment(Rig(log: kafka.log, kafka: kafka))
            var runs: [Task<Void, any Error>] = []
            for count in 1...2 {
                runs.append(try await site.start(site.job(.input("a")), reaching: .starting))
                try await eventually {
                    (try? await kafka.admin.describeGroup(site.name))?.members.count == count
                }
            }
            for run in runs { await run.stopRun() }
        }
        await node.stop()
    }

    @Test(
        "readers of the same name on other topics work beside a job",
        arguments: [Backend.store, .client])
    func deployBesideReaders(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let (log, seen) = (site.rig.log, Watched(0))
        let transforming = Task {
            try await log.transform(site.topic("b"), as: site.name) { batch, _ in
                seen.update { $0 += batch.count }
            }
        }
        let running = try await site.start(site.job(.input("a")))
        try await site.feed(1)
        try await site.wait(for: "sum 1")
        #expect(try await log.rest(of: site.topic("c"), as: site.name).count == 12)
        try await site.feed(2)
        try await site.wait(for: "sum 1 3")
        try await eventually { seen.value >= 24 }
        for task in [running, transforming] { await task.stopRun() }
    }

    @Test(
        "a grown input is refused before a wrong total, and a step is the way on",
        arguments: [(Backend.store, false), (.store, true), (.client, true)])
    func deployGrownInput(backend: Backend, isRunning: Bool) async throws {
        let site = try await Deployment(backend)
        let (log, job) = (site.rig.log, site.job(.input("a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        let running = isRunning ? try await site.start(job) : nil
        try await site.grow("a")
        try await site.feed(2, 3)
        let error = await expect(.partitionsDiffer) {
            if let running { try await running.value } else { try await log.run(job, until: .end) }
        }
        #expect(error?.message.contains("job.rekey") == true)
        #expect(try await site.results() == ["sum 1"])
        let moving = site.job(.step("x", of: "a"))
        try await log.reset(moving)
        try await log.run(moving, until: .end)
        #expect(try await site.results() == ["sum 1; x 1 3 7"])
    }

    @Test(
        "a step without state follows an input that grows",
        arguments: [(Backend.store, false), (.store, true), (.client, true)])
    func deployGrownStep(backend: Backend, isRunning: Bool) async throws {
        let site = try await Deployment(backend)
        let job = site.job(.step("x", of: "a"))
        try await site.feed(1)
        try await site.rig.log.run(job, until: .end)
        var running = isRunning ? try await site.start(job) : nil
        try await site.grow("a")
        try await site.feed(2, 3)
        if running == nil { running = try await site.start(job) }
        try await site.wait(for: "x 1 3 7")
        await running?.stopRun()
    }

    /// A cursor has no mark, so on a store a stopped job takes the new topic for the deliberate way on.
    @Test(
        "a state topic that was created again is noticed",
        arguments: [(Backend.store, true), (.client, true), (.client, false)])
    func deployNewStateTopic(backend: Backend, isRunning: Bool) async throws {
        let site = try await Deployment(backend)
        let (log, job) = (site.rig.log, site.job(.input("a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        let running = isRunning ? try await site.start(job) : nil
        try await site.rig.delete(site.state)
        try await log.ensure(site.state, partitions: 2, keeping: .newestPerKey)
        try await site.feed(2)
        let error = await expect(.unknownTopic) {
            if let running { try await running.value } else { try await log.run(job, until: .end) }
        }
        #expect(isRunning || error?.message.contains("log.reset(job)") == true)
        #expect(try await site.results() == ["sum 1"])
        try await log.reset(job)
        try await log.run(job, until: .end)
        #expect(try await site.results() == ["sum 1 1 3"])
    }

    @Test("moving a job's positions lets it go on with a new state topic")
    func deployWithEmptyState() async throws {
        let site = try await Deployment(.client)
        let (log, job) = (site.rig.log, site.job(.input("a")))
        try await site.feed(1)
        try await log.run(job, until: .end)
        try await site.rig.delete(site.state)
        try await log.ensure(site.state, partitions: 2, keeping: .newestPerKey)
        try await log.reset(site.name, in: site.topic("a"), to: .latest)
        try await site.feed(2)
        try await log.run(job, until: .end)
        #expect(try await site.results() == ["sum 1 2"])
    }
}

extension Deployment {
    /// Gives an input three partitions, and waits until appends use them.
    fileprivate func grow(_ name: String) async throws {
        try await rig.grow(topic(name), to: 3)
        guard let kafka = rig.kafka else { return }
        try await eventually {
            try await kafka.admin.describeTopic(topic(name).name).partitions.count == 3
        }
    }
}
