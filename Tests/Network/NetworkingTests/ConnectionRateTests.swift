import ApusPrimitives
import Testing

@testable import ApusNetworking

@Suite("Rates of new connections") struct ConnectionRateTests {
    private let limits = ConnectionLimits()
    private let clock = SteppedClock()

    private func admitted(_ address: String, of count: Int = 10) -> Int {
        (0..<count).count { _ in limits.acquire(address, at: clock.monotonic()) == nil }
    }

    private func sendingClient(of fixture: Fixture) throws -> RawClient {
        let client = try fixture.connect()
        try client.write(framed([1]))
        fixture.settle()
        return client
    }

    @Test("a listener's own limits hold for it alone, even if it is exempt from the totals")
    func perListener() {
        limits.change(listeners: [
            "few": .init(maximum: 1, rate: nil), "slow": .init(maximum: nil, rate: 2),
        ])
        let now = clock.monotonic()
        func admits(_ listener: String) -> Bool {
            limits.acquire("a", on: listener, at: now, beyondTotal: true) == nil
        }
        #expect(["few", "few", "slow", "slow"].map(admits) == [true, false, true, true])
        #expect(limits.acceptDelay(on: "slow", at: now, beyondTotal: true) == 500)
        #expect(limits.acceptDelay(on: "few", at: now, beyondTotal: false) == nil)
        limits.release("a", on: "few")
        #expect(admits("few"))
    }

    @Test("each address has its own rate, or the default")
    func perAddress() {
        limits.change(rates: ConnectionRates(perAddress: 4, overrides: ["more": 7, "none": 0]))
        #expect(["a", "b", "more", "none"].map { admitted($0) } == [4, 4, 7, 0])
        for _ in 0..<6 {
            clock.pass(milliseconds: 500)
            #expect(admitted("a") == 2)
        }
        #expect(admitted("b") == 4)
        limits.change(rates: ConnectionRates())
        #expect(admitted("a") == 10)
    }

    @Test("very many addresses neither grow the table nor escape the rate")
    func bounded() {
        var buckets = AddressBuckets()
        let limit = AddressBuckets.generationLimit
        let taken = (0..<limit + 100).count {
            buckets.take("\($0)", ConnectionRates(perAddress: 5), at: clock.monotonic()) == nil
        }
        #expect(taken == limit + 5)
        #expect(buckets.count == limit + 1)
    }

    @Test("beyond the total rate a client waits, and a node does not", arguments: [false, true])
    func delayed(isNode: Bool) throws {
        let fixture = try Fixture(limits: limits, clock: clock, isUnlimited: isNode, onFrame: echo)
        limits.change(rates: ConnectionRates(total: 2))
        let clients = try (0..<3).map { _ in try sendingClient(of: fixture) }
        #expect(limits.count == (isNode ? 3 : 2))
        clock.pass(milliseconds: 510)
        fixture.settle()
        for client in clients { #expect(try client.readFrame() == [1]) }
    }

    @Test("beyond its address's rate a connection is closed unanswered", arguments: [false, true])
    func closed(byListenersEnd: Bool) throws {
        let fixture = try Fixture(limits: limits, clock: clock, onFrame: echo)
        limits.change(rates: ConnectionRates(overrides: ["127.0.0.1": 1]))
        #expect(try sendingClient(of: fixture).readFrame() == [1])
        let second = try sendingClient(of: fixture)
        // This would fail if the connection were not held.
        for _ in 0..<2 { try second.write([0]) }
        if byListenersEnd { fixture.listener.close() } else { clock.pass(milliseconds: 1010) }
        fixture.settle()
        #expect(second.sawEnd())
        #expect(fixture.log.lines.contains { $0.contains("connection_creation_rate") })
    }
}
