import Synchronization
import Testing

@testable import ApusPrimitives

@Suite("The daemons' log")
struct QueuedLogTests {
    private final class Reader: Sendable {
        let text = Mutex("")
        let (isBlocked, mayGoOn) = (WakeUp(), WakeUp())

        var messages: [String] {
            text.withLock { $0 }.split(separator: "\n").map {
                String($0.split(separator: " ", maxSplits: 2)[2])
            }
        }
    }

    @Test("never waits for its reader, keeps the order, and says how many lines it dropped")
    func blockedReader() throws {
        let reader = Reader()
        let log = try QueuedLog(StandardErrorLog(minimum: .info), limit: 1000) { text in
            if text.hasSuffix("first\n") {
                reader.isBlocked.wake()
                reader.mayGoOn.sleep()
            }
            reader.text.withLock { $0 += text }
        }
        log(.info, "first")
        reader.isBlocked.sleep()
        for number in 0..<500 { log(.info, "\(number)") }
        reader.mayGoOn.wake()
        while reader.messages.count < 2 { log.flush() }
        let kept = reader.messages.count - 1
        log(.info, "last")
        while reader.messages.last != "last" { log.flush() }

        #expect((10..<50).contains(kept))
        let notice = "\(500 - kept) log lines were dropped, because standard error was not read"
        #expect(reader.messages == ["first"] + (0..<kept).map { "\($0)" } + [notice, "last"])
    }
}
