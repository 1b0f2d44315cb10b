import ApusConnectData
import ApusEvents
import ApusPrimitives
import Testing

@Suite struct WaitTests {
    private struct SetClock: ApusPrimitives.Clock {
        let milliseconds = Watched<Int64>(0)

        func wall() -> Timestamp { Timestamp(rawValue: 0) }
        func monotonic() -> MonotonicTime {
            MonotonicTime(nanoseconds: 0).adding(milliseconds: milliseconds.value)
        }
    }

    @Test("the innermost wait that is overdue is the stall, until it ends")
    func stall() async throws {
        let clock = SetClock()
        let real = EventRuntime.system.world
        let world = World(
            clock: clock, random: real.random, files: real.files, background: real.background,
            log: real.log)
        let waits = ConnectorWaits(EventRuntime(world: world, executor: nil) { _ in })
        let seen = Watched<[String?]>([])
        @Sendable func look(at milliseconds: Int64) {
            clock.milliseconds.update { $0 = milliseconds }
            let last = waits.stall?.split(separator: " ").last.map(String.init)
            seen.update { $0.append(last) }
        }
        await waits.collect {
            await ConnectorWaits.during("target") {
                look(at: 29_999)
                await ConnectorWaits.during("connection") {
                    look(at: 30_000)
                    look(at: 60_000)
                }
                let stall = ConnectorStall()
                stall.show("lock")
                look(at: 60_000)
                stall.show(nil)
                look(at: 60_000)
            }
            look(at: 60_000)
        }
        #expect(seen.value == [nil, "target", "connection", "lock", "target", nil])
    }
}
