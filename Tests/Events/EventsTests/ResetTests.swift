import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

extension LogTests {
    private static let withSteps: [Deployment.Part] = [
        .input("a"), .input("c"), .step("x", of: "b"), .step("y", of: "a"),
    ]

    @Test(
        "a reset takes all that a job has ever had, and nothing else",
        arguments: [Backend.store, .client])
    func resetOwned(backend: Backend) async throws {
        let (site, directory) = (try await Deployment(backend), Site())
        var log = site.rig.log
        log.stateDirectory = directory.root
        let unrelated = try await site.rig.topic("unrelated")
        try await log.append(values: [1, 2], to: unrelated)
        try await log.transform(unrelated, as: site.name, until: .end) { _, _ in }
        try await site.feed(1)
        let later = site.job(.input("a"))
        for job in [site.job(Self.withSteps), later] { try await log.run(job, until: .end) }
        let count = try await site.resultCount
        try await log.reset(later)

        for name in ["state", "rekey-x", "rekey-x-state", "rekey-y", "rekey-y-state"] {
            try await eventually(name) { await !site.exists("job-\(name)") }
        }
        let cursors = try await site.rig.store?.cursorNames()
        let groups = try await site.rig.kafka?.admin.listGroups()
        let names = cursors ?? groups ?? []
        #expect(names.filter { $0.hasPrefix(site.name) } == [site.name])
        for name in [site.name, site.name + "-rekey-x"] where backend != .store {
            let files = try PosixFileSystem().list("\(directory.root)/\(name)")
            #expect(files.allSatisfy { !$0.hasPrefix("partition-") })
        }
        #expect(try await log.lag(of: site.name, in: unrelated) == 0)
        try await log.run(site.job(Self.withSteps), until: .end)
        #expect(try await site.results(after: count) == ["sum 100 101; x 10; y 1"])
        withExtendedLifetime(directory) {}
    }

    @Test("a job refuses a reset that was cut short, or is right; a second call completes it")
    func resetCutShort() async throws {
        var refusals = 0
        for done in 0... {
            let site = try await Deployment(.store)
            let (log, job) = (site.rig.log, site.job(Self.withSteps))
            try await site.feed(1)
            try await log.run(job, until: .end)
            let count = try await site.resultCount
            // This version does not declare the steps any more.
            let later = site.job(.input("a"))
            let actions = try await log.resetActions(for: later)
            if done == actions.count { break }
            for action in actions.prefix(done) { try await action() }
            do { try await log.run(job, until: .end) } catch let error as EventLogError {
                #expect(error.kind == .invalidArgument && error.message.contains("reset"))
                refusals += 1
            }
            #expect(try await site.resultCount == count)
            try await log.reset(later)
            try await log.run(job, until: .end)
            #expect(try await site.results(after: count) == ["sum 100 101; x 10; y 1"], "\(done)")
        }
        #expect(refusals >= 8)
    }

    @Test(
        "a reset is refused while an instance runs",
        arguments: [(Backend.store, nil), (.client, nil), (.client, "one")] as [(Backend, String?)])
    func resetWhileRunning(backend: Backend, instance: String?) async throws {
        let site = try await Deployment(backend)
        let (log, same) = (site.log(as: instance), site.job(.input("a")))
        let running = try await site.start(site.job(.input("a")), as: instance)
        try await site.feed(1)
        try await site.wait(for: "sum 1")
        await expect(.invalidArgument) { try await log.reset(same) }
        try await site.feed(2)
        try await site.wait(for: "sum 1 3")
        await running.stopRun()
        if instance != nil {
            await expect(.invalidArgument) { try await site.log(as: "two").reset(same) }
        }
        try await log.reset(same)
        try await log.run(same, until: .end)
        #expect(try await site.results() == ["sum 1 3 1 3"])
    }

    @Test("a reset is refused while the job's copies are open, and spares a program's directory")
    func resetDirectories() async throws {
        let (site, directory) = (try await Deployment(.client), Site())
        let (job, files) = (site.job(.input("a")), PosixFileSystem())
        var log = site.rig.log
        log.stateDirectory = directory.root
        let path = "\(directory.root)/\(site.name)"
        try await site.feed(1)
        try await log.run(job, until: .end)
        // Such is an instance that has lost its place in the group, and is busy with a handler.
        let open = try await LogStore.open(path)
        await expect(.invalidArgument) { try await log.reset(job) }
        #expect(await site.exists("job-state"))
        try await open.close()

        files.removeTree(path)
        try files.createDirectory(path + "/partition-0")
        try await log.reset(job)
        #expect(try files.list(path) == ["partition-0"])
        withExtendedLifetime(directory) {}
    }

    @Test(
        "a reset spares topics that only have a job's names", arguments: [Backend.store, .client])
    func resetSpares(backend: Backend) async throws {
        let site = try await Deployment(backend)
        let log = site.rig.log
        var plain = StreamJob(site.name)
        plain.on(site.topic("a")) { try $2.append($1, key: "copy \($0)", to: site.output) }
        // Nothing exists yet.
        try await log.reset(site.job(.step("x", of: "a")))
        let state = try await site.rig.topic("job-state", keeping: .newestPerKey)
        try await log.reset(plain)
        let step = try await site.rig.topic("job-rekey-x")
        for topic in [state, step] { try await log.append(values: [5], to: topic) }
        try await site.feed(1)
        for job in [plain, site.job(.step("x", of: "b"), .input("a"))] {
            try await log.run(plain, until: .end)
            try await log.reset(job)
        }
        #expect(try await site.results() == ["copy 1 1"])
        for topic in [state, step] { #expect(try await log.rows(topic).map(\.value) == [5]) }
    }
}
