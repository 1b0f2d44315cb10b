import ApusNetworking
import ApusPrimitives
import Testing

@Suite("Connections share the memory there is") struct MemoryTests {
    @Test("a request that does not go on is given up when others wait for its memory")
    func stalledFrame() throws {
        let fixture = try Fixture(memory: NetworkMemory(frames: 8 << 20), onFrame: echo)
        let content = pattern(5 << 20)
        let stalled = try fixture.connect()
        try stalled.write(Array(framed(content)[..<100_000]))
        fixture.settle()
        let honest = try fixture.connect()
        try honest.write(framed(content))
        #expect(try honest.readFrame().count == content.count)
        #expect(stalled.sawEnd())
        #expect(fixture.log.lines.contains { $0.contains("others were waiting for the memory") })
    }

    @Test("a short request does not wait for the memory of long ones")
    func shortFrame() throws {
        let fixture = try Fixture(memory: NetworkMemory(frames: 8 << 20), onFrame: echo)
        let stalled = try fixture.connect()
        try stalled.write(Array(framed(pattern(6 << 20))[..<100_000]))
        fixture.settle()
        let honest = try fixture.connect()
        try honest.write(framed(pattern(500_000)))
        #expect(try honest.readFrame().count == 500_000)
        #expect(!fixture.log.lines.contains { $0.contains("others were waiting") })
    }

    @Test("who reads no answers is closed when memory is short, and nobody else")
    func unreadAnswers() throws {
        // More than the system's buffers take.
        let answer = Bytes(pattern(3 << 20))
        let fixture = try Fixture(
            memory: NetworkMemory(kept: 8 << 20),
            onFrame: { frame, connection in
                connection.complete(
                    connection.reserveReply(), with: framed(frame.isEmpty ? answer : frame))
            })
        let greedy = try (0..<8).map { _ in try fixture.connect() }
        // The optimiser frees an array after its last use, which would close these connections.
        defer { withExtendedLifetime(greedy) {} }
        for client in greedy {
            try client.write(framed([]) + framed([]))
            fixture.settle()
        }
        let honest = try fixture.connect()
        #expect(fixture.ends.tally.wait())
        for number in 0..<20 {
            try honest.write(framed([UInt8(number)]))
            #expect(try honest.readFrame() == [UInt8(number)])
        }
        #expect(fixture.ends.reasons.allSatisfy { $0.contains("does not read its responses") })
    }
}
