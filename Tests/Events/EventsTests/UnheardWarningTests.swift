import ApusEventsNode
import Testing

@Suite("A job's warnings on a client or a node") struct UnheardWarningTests {
    /// The job warns of the record at which it stops.
    private static func warn(as name: String, on log: EventLog) async throws {
        let input = numbers(name)
        try await log.ensure(input, keeping: .forever)
        try await log.append(values: [1], to: input)
        var job = StreamJob(name)
        job.on(input) { _, _, _ in throw Failure() }
        await #expect(throws: Failure.self) { try await log.run(job) }
    }

    private static func warnEverywhere() async throws {
        let node = try await Node.temporary(Site.settings, options: Site.options)
        try await warn(as: "on-node", on: node.log)
        try await withKafka(node.bootstrapServers) { kafka in
            try await warn(as: "on-client", on: kafka.log)
            kafka.log.backend.reportLoss("a loss\nin two lines")
            let events = kafka.events
            try await warn(as: "heard", on: kafka.log)
            #expect(await events.contains { $0.message.contains("the job heard stops") })
        }
        await node.stop()
    }

    @Test("go to standard error unless somebody listens, one line each")
    func standardError() async throws {
        let result = await #expect(processExitsWith: .success, observing: [\.standardErrorContent])
        {
            try await UnheardWarningTests.warnEverywhere()
        }
        let lines = String(decoding: result?.standardErrorContent ?? [], as: UTF8.self).split(
            separator: "\n")
        let expected = ["the job on-node stops", "the job on-client stops", "a loss"]
        #expect(lines.count == expected.count, "\(lines)")
        for (line, text) in zip(lines, expected) { #expect(line.contains(text)) }
    }
}
