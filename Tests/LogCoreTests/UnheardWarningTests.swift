import LogCore
import Testing

@Suite("Warnings of a store's readers")
struct UnheardWarningTests {
    @Test("they go to standard error as one line each, unless the program listens")
    func standardError() async throws {
        let result = await #expect(processExitsWith: .success, observing: [\.standardErrorContent])
        {
            var options = LogStore.Options()
            options.onMessage = { _, _ in }
            try LogStore.inMemory(options: options).warn("the job is heard")
            try LogStore.inMemory().warn("the job a\nb\u{1b}[2J waits")
        }
        let text = String(decoding: try #require(result).standardErrorContent, as: UTF8.self)
        let lines = text.split(separator: "\n").filter { $0.contains("the job") }
        #expect(lines.map { $0.hasSuffix(#"the job a\u{a}b\u{1b}[2J waits"#) } == [true])
    }
}
