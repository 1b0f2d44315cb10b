internal import ApusPrimitives
internal import Synchronization
internal import Testing

@testable import ApusNetworking

/// Time that passes when a test says so.
final class SteppedClock: Clock {
    private let nanoseconds = Atomic<Int64>(1_000_000_000)

    func pass(milliseconds: Int64) {
        nanoseconds.add(milliseconds * 1_000_000, ordering: .relaxed)
    }
    func monotonic() -> MonotonicTime {
        MonotonicTime(nanoseconds: nanoseconds.load(ordering: .relaxed))
    }
    func wall() -> Timestamp { Timestamp(0) }
}

@Suite("What a connection may have of its loop")
struct TurnTests {
    @Test("frames that take long are spread over turns, and between them answers leave")
    func time() throws {
        let clock = SteppedClock()
        let turns = Mutex<[Int64: Int]>([:])
        let fixture = try Fixture(clock: clock) { frame, connection in
            turns.withLock { $0[connection.loop.now.nanoseconds, default: 0] += 1 }
            clock.pass(milliseconds: 1)
            echo(frame, connection)
        }
        let client = try fixture.connect()
        let contents = (0..<30).map { pattern(20, seed: $0) }
        try client.write(contents.flatMap { framed($0) })
        for content in contents { #expect(try client.readFrame() == content) }
        let counts = turns.withLock { Array($0.values) }
        #expect(counts.reduce(0, +) == 30)
        #expect((counts.max() ?? 0) <= 4, "\(counts)")
    }

    @Test("a loop that ends lets go of a connection that was waiting for its next turn")
    func endWhileWaiting() throws {
        let (clock, connections) = (SteppedClock(), Inbox<any Connection>())
        let fixture = try Fixture(clock: clock) { frame, connection in
            if frame[0] == 1 { connections.add(connection) }
        }
        let client = try fixture.connect()
        try client.write(framed([1]))
        weak let connection = try connections.next() as? SocketConnection
        try #require(connection).home.execute { [connection] in
            connection?.readNextTurn()
            connection?.home.drain(until: clock.monotonic())
        }
        withExtendedLifetime(client) { fixture.group.shutdown(drainMilliseconds: 0) }
        #expect(connection == nil)
    }

    @Test("a muted connection hands out no frame until it is unmuted; others go on")
    func muted() throws {
        let received = Tally()
        let muted = Mutex<(any Connection)?>(nil)
        let fixture = try Fixture { frame, connection in
            received.add()
            if frame[0] == 1 {
                connection.mute()
                muted.withLock { $0 = connection }
            }
            echo(frame, connection)
        }
        let client = try fixture.connect()
        let other = try fixture.connect()
        try client.write([1, 2, 3].flatMap { framed([$0]) })
        #expect(try client.readFrame() == [1])
        try client.write(framed([4]))
        try other.write(framed([9]))
        #expect(try other.readFrame() == [9])
        fixture.settle()
        #expect(received.count == 2)
        fixture.group.loops[0].execute { muted.withLock { $0 }?.unmute() }
        for number: UInt8 in 2...4 { #expect(try client.readFrame() == [number]) }
    }

    @Test("who waits to answer hears that the peer sends no more, and that it is gone")
    func endings() throws {
        let heard = Mutex<[String]>([])
        let tally = Tally()
        let fixture = try Fixture { frame, connection in
            let slot = connection.reserveReply()
            let number = frame[0]
            connection.whenEnding(slot, .longPoll) {
                heard.withLock { $0.append("\(number) \(connection.isClosed)") }
                tally.add()
                if number == 3 { connection.close("enough") }
            }
            if number == 1 { connection.complete(slot, with: framed(frame)) }
        }
        let client = try fixture.connect()
        try client.write([1, 2, 3].flatMap { framed([$0]) })
        #expect(try client.readFrame() == [1])
        fixture.settle()
        #expect(heard.withLock { $0.isEmpty })
        client.endSending()
        #expect(tally.wait(for: 4))
        #expect(heard.withLock { $0 } == ["2 false", "3 false", "2 true", "3 true"])
        #expect(client.sawEnd())
    }

    @Test("however many peers send requests that take long, a turn has room for one")
    func line() throws {
        let clock = SteppedClock()
        let network = Mutex<EventLoopGroup?>(nil)
        let seen = Mutex<[(frame: UInt8, turn: Int)]>([])
        let all = Tally()
        let fixture = try Fixture(clock: clock) { frame, _ in
            clock.pass(milliseconds: 5)
            let turn = network.withLock { $0?.turnCount ?? 0 }
            seen.withLock { $0.append((frame[0], turn)) }
            all.add()
        }
        network.withLock { $0 = fixture.group }
        defer { network.withLock { $0 = nil } }
        let clients = try (0..<8).map { _ in try fixture.connect() }
        defer { withExtendedLifetime(clients) {} }
        for client in clients { try client.write(framed([1]) + framed([2]) + framed([3])) }
        #expect(all.wait(for: 24))
        // What a peer sends first says how long its requests take.
        let later = seen.withLock { $0.filter { $0.frame > 1 }.map(\.turn) }
        #expect(later.count == 16 && Set(later).count == 16)
    }
}
