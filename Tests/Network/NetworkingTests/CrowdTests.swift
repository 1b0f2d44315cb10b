import ApusNetworking
import ApusPrimitives
import Synchronization
import Testing

@Suite("Many connections that each keep a little") struct CrowdTests {
    /// Requests that get no response.
    private final class Unanswered: Sendable {
        let requests = Mutex<[(connection: any Connection, bytes: Int)]>([])

        /// Of connections that are not closed. On their loop.
        var bytes: Int {
            requests.withLock { $0.reduce(0) { $0 + ($1.connection.isClosed ? 0 : $1.bytes) } }
        }
    }

    @Test("together they stay within the limit, and others are served", arguments: [false, true])
    func bounded(areLingering: Bool) throws {
        let (limit, unanswered) = (256 << 10, Unanswered())
        let fixture = try Fixture(
            memory: NetworkMemory(kept: limit),
            onFrame: { frame, connection in
                guard frame.count == 6000 else { return echo(frame, connection) }
                _ = connection.reserveReply()
                unanswered.requests.withLock { $0.append((connection, frame.count)) }
            })
        let requests = Array(repeatElement(framed(pattern(6000)), count: 8).joined())
        let crowd = try (0..<40).map { _ in try fixture.connect() }
        for client in crowd {
            try client.write(requests)
            if areLingering { client.endSending() }
            fixture.settle()
        }
        let kept = Inbox<Int>()
        fixture.group.loops[0].execute { kept.add(unanswered.bytes) }
        #expect(try kept.next() <= limit + (64 << 10))

        let honest = try fixture.connect()
        for length in [10, 20_000] {
            try honest.write(framed(pattern(length)))
            #expect(try honest.readFrame() == pattern(length))
        }
        withExtendedLifetime(crowd) {}
    }
}
