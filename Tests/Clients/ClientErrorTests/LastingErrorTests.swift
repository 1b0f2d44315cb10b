import ApusClient
import ApusTestSupport
import ApusWireProtocol
import Testing

@Suite("Errors that pass, and errors that last", .needsOptimiser) struct LastingErrorTests {
    private func trial(_ program: Program, _ api: APIKey, _ code: ErrorCode, isLasting: Bool) throws
        -> Trial
    {
        let site = Site(api: api, level: .part)
        let trial = try Trial(.init(site: site, fault: .error(code), isLasting: isLasting))
        program.start(in: trial)
        trial.run(for: 60_000) { program.isComplete(in: trial) && !trial.broker.isFaulty }
        trial.stop()
        return trial
    }

    @Test("a consumer survives UNKNOWN_SERVER_ERROR", arguments: [APIKey.fetch, .listOffsets])
    func unknownError(_ api: APIKey) throws {
        let trial = try trial(.read, api, .unknownServerError, isLasting: false)
        #expect(trial.thrown == nil)
        #expect(trial.handled == Array(ModelLog.offsets))
        #expect(trial.warnings.isEmpty)
    }

    @Test(
        "a lasting error is reported once with its partition, and so is its end",
        arguments: [(Program.read, APIKey.fetch), (.work, .shareFetch), (.send, .produce)],
        [ErrorCode.corruptMessage, .kafkaStorageError])
    func lasting(_ use: (program: Program, api: APIKey), _ code: ErrorCode) throws {
        let trial = try trial(use.program, use.api, code, isLasting: true)
        let events = trial.events.filter { ["stalled", "resumed"].contains("\($0.kind)") }
        #expect(events.map { "\($0.kind) \($0.level)" } == ["stalled warning", "resumed info"])
        let message = try #require(events.first?.message)
        #expect(message.contains(code.name) && message.contains("partition t-0"))
    }
}
