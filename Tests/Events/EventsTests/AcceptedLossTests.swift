import ApusEventsNode
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusEvents

@Suite("A job on a store whose loss was accepted", .timeLimit(.minutes(5)))
struct AcceptedLossTests {
    private let site = Site()
    private let input = numbers("in")
    private let output = numbers("out")

    init() async throws {
        try await createWithSmallSegments("in", TopicSettings())
        try await site.open(.store) { try await $0.log.ensure(output, keeping: .forever) }
    }

    private func createWithSmallSegments(_ topic: String, _ settings: TopicSettings) async throws {
        var settings = settings
        settings.segmentBytes = 1024
        try await site.open(.store) { [settings] rig in
            _ = try await rig.store?.openTopic(topic, settings: settings)
        }
    }

    private func job(hasState: Bool = true) -> StreamJob {
        var job = StreamJob("job")
        if hasState {
            job.addUp(input, into: output)
        } else {
            job.on(input) { [output] in try $2.append($1, key: $0, to: output) }
        }
        return job
    }

    /// Appends one record at a time, and runs the job after each.
    private func append(_ values: Range<Int64>, running job: StreamJob? = nil) async throws {
        try await site.open(.store) { rig in
            for value in values {
                try await rig.log.append(values: [value], to: input)
                if let job { try await rig.log.run(job, until: .end) }
            }
        }
    }

    /// Removes the last segment but one, and returns the offsets that are given up.
    @discardableResult
    private func loseSegment(of topic: String) async throws -> Range<Int64> {
        let (files, folder) = (PosixFileSystem(), "\(site.data)/\(topic)-0")
        let segments = try files.list(folder).filter { $0.hasSuffix(".log") }.sorted()
        try #require(segments.count > 2)
        try files.remove(folder + "/" + segments[segments.count - 2])
        return try #require(try await LogStore.acceptLoss(site.data).first).offsets
    }

    @Test("lost state is refused until the job is reset, also after a compaction and in a backup")
    func lostState() async throws {
        try await createWithSmallSegments("job-state", .compacted)
        try await append(0..<20, running: job())
        try await loseSegment(of: "job-state")
        try await append(20..<21)
        let copy = Site()
        try await site.open(.store) { rig in
            try await rig.store?.runHousekeeping()
            try PosixFileSystem().createDirectoryDurably(copy.root)
            _ = try await rig.store?.backup(to: copy.data)
        }
        for one in [site, copy] {
            try await one.open(.store) { rig in
                let error = await expect(.offsetOutOfRange) {
                    try await rig.log.run(job(), until: .end)
                }
                #expect(error?.refusal == .lostState)
                #expect(error?.message.contains("log.reset(job)") == true)
                #expect(try await rig.log.rows(output).count == 20)
                try await rig.log.reset(job())
                try await rig.log.run(job(), until: .end)
                let results = try await rig.log.rowsInOrder(output).dropFirst(20)
                #expect(results.map(\.value) == Array(0..<21))
            }
        }
    }

    @Test("a job notices once that its last results were given up")
    func lostOutput() async throws {
        try await append(0..<1, running: job())
        var stored: OutputProgress?
        try await site.open(.store) { rig in
            var results = EventOutput()
            try results.append(1, key: "k", to: output, timestamp: 5)
            var watch = OutputWatch(rig.log.backend, .init([:]))
            await watch.add(results.parts)
            try await rig.log.backend.append(results)
            stored = watch.outputs[output.name]
        }
        PosixFileSystem().removeTree("\(site.data)/out-0")
        try await LogStore.acceptLoss(site.data)
        try await site.open(.store) { rig in
            var watch = OutputWatch(rig.log.backend, .init([:]))
            for isFirst in [true, false] {
                let lacksResults = await watch.check(output.name, against: try #require(stored))
                #expect(lacksResults == isFirst)
                stored = watch.outputs[output.name]
            }
        }
    }

    @Test("a job compacts its state again after the list of topics was removed")
    func lostSettings() async throws {
        try await append(0..<2, running: job())
        try PosixFileSystem().remove("\(site.data)/apus-topics")
        try await append(2..<3, running: job())
        try await site.open(.store) { rig in
            let settings = try await rig.store?.topic("job-state").settings
            #expect(settings == .state)
        }
    }

    @Test("a reset spares a program's topic that has the state's name and has lost records")
    func foreignTopic() async throws {
        let own = numbers("job-state")
        var settings = TopicSettings()
        settings.retention = nil
        try await createWithSmallSegments("job-state", settings)
        try await site.open(.store) { rig in
            for value: Int64 in 0..<50 { try await rig.log.append(values: [value], to: own) }
        }
        let lost = try await loseSegment(of: "job-state")
        try await site.open(.store) { rig in
            try await rig.log.reset(job())
            #expect(try await rig.log.rows(own).count == 50 - lost.count)
        }
    }

    @Test("lost input that was not read is refused until it is skipped", arguments: [false, true])
    func unreadInput(hasState: Bool) async throws {
        let job = job(hasState: hasState)
        try await append(0..<2, running: job)
        try await append(2..<50)
        let lost = try await loseSegment(of: "in")
        try await site.open(.store) { rig in
            let error = await expect(.offsetOutOfRange) { try await rig.log.run(job, until: .end) }
            #expect(error?.refusal == .deletedInput)
            #expect(error?.message.contains("skipDeletedRecords") == true)
            try await rig.log.skipDeletedRecords(for: job.name, in: input)
        }
        try await site.open(.store) { rig in
            try await rig.log.run(job, until: .end)
            let results = try await rig.log.rowsInOrder(output)
            #expect(results.map(\.value) == (0..<50).filter { !lost.contains($0) })
        }
    }

    @Test(
        "lost input stops no job that had read it, has been reset or is new",
        arguments: ["read", "reset", "new"])
    func otherInput(kind: String) async throws {
        try await append(0..<2, running: kind == "new" ? nil : job())
        try await append(2..<50)
        if kind == "read" { try await append(50..<51, running: job()) }
        try await loseSegment(of: "in")
        try await site.open(.store) { rig in
            if kind == "reset" { try await rig.log.reset(job()) }
            try await rig.log.append(values: [99], to: input)
            try await rig.log.run(job(), until: .end)
            #expect(try await rig.log.rowsInOrder(output).last?.value == 99)
        }
    }
}
