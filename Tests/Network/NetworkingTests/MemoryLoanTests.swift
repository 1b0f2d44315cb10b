import ApusPrimitives
import Testing

@testable import ApusNetworking

@Suite("Requests that wait elsewhere borrow the memory of connections") struct MemoryLoanTests {
    @Test("connections give up what is borrowed", arguments: [0, 1 << 20, 5 << 20, 8 << 20])
    func total(borrowed: Int) {
        let loan = NetworkMemory.Loan()
        loan.take(borrowed)
        let left = loan.remainder(ofFrames: 8 << 20) + 2 * loan.remainder(ofKept: 4 << 20, loops: 2)
        #expect(left + borrowed == 16 << 20)
    }

    @Test("the longest request is served, however much is borrowed")
    func progress() throws {
        let memory = NetworkMemory(frames: 4 << 20, kept: 4 << 20)
        memory.loan.take(1 << 30)
        let fixture = try Fixture(memory: memory, onFrame: echo)
        let client = try fixture.connect()
        try client.write(framed(pattern(3 << 20)))
        #expect(try client.readFrame().count == 3 << 20)
    }

    @Test(
        "two requests arrive side by side, unless their memory is on loan",
        arguments: [false, true])
    func frames(isOnLoan: Bool) throws {
        let memory = NetworkMemory(frames: 1 << 20)
        memory.loan.take(1 << 20)
        if !isOnLoan { memory.loan.take(-1 << 20) }
        let fixture = try Fixture(memory: memory, onFrame: echo)
        let content = pattern(500_000)
        let stalled = try fixture.connect()
        try stalled.write(Array(framed(content)[..<100_000]))
        fixture.settle()
        let honest = try fixture.connect()
        try honest.write(framed(content))
        #expect(try honest.readFrame().count == content.count)
        #expect(fixture.log.lines.contains { $0.contains("others were waiting") } == isOnLoan)
        withExtendedLifetime(stalled) {}
    }

    @Test("a loan makes memory short for clients until it is returned, and never for other nodes")
    func kept() {
        let memory = NetworkMemory(kept: 8 << 20)
        var kept = KeptMemory(memory, loops: 2)
        kept.change(from: KeptMemory.Use(), to: KeptMemory.Use(kept: 4 << 20, share: 0))
        #expect(!kept.isShort)
        memory.loan.take(1 << 20)
        kept.updateLimit()
        #expect(kept.isShort && !kept.isShortForCluster)
        memory.loan.take(-1 << 20)
        kept.updateLimit()
        #expect(!kept.isShort)
    }

    @Test("a client that does not read is closed when its memory is needed for a loan")
    func unreadResponses() throws {
        let memory = NetworkMemory(kept: 32 << 20)
        memory.loan.take(32 << 20)
        // The system's buffers take only a part of it.
        let response = Bytes(pattern(24 << 20))
        let fixture = try Fixture(memory: memory) { _, connection in
            connection.complete(connection.reserveReply(), with: framed(response))
        }
        let greedy = try fixture.connect()
        try greedy.write(framed([]))
        #expect(fixture.ends.tally.wait())
        #expect(fixture.ends.reasons.allSatisfy { $0.contains("does not read its responses") })
        withExtendedLifetime(greedy) {}
    }
}
