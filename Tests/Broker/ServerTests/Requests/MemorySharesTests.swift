import ApusNetworking
import Testing

@testable import ApusRequests
@testable import ApusSettings

@Suite("The shares of memory.max") struct MemorySharesTests {
    @Test("together they stay within it", arguments: [64 << 20, 1 << 30, 64 << 30])
    func total(memory: Int) throws {
        let shares = MemoryShares(try BrokerConfiguration(), of: memory)
        let state = shares.groups + shares.transactions + shares.shareStates + shares.producers
        let running = max(shares.opened, shares.answer)
        #expect(shares.frames + shares.kept + state + running <= memory)
        // Connections lend no more than one of their two shares.
        let borrowed = 2 * shares.unverified + 2 * shares.abandoned
        #expect(borrowed <= min(shares.frames, shares.kept))
        #expect(shares.network.loan === shares.loan)
    }
}
