import ApusPrimitives
import Testing

@testable import ApusNetworking

@Suite("A listener that nodes share with clients")
struct NodePlacesTests {
    private static let (node, client): ([UInt8], [UInt8]) = ([1], [2])

    /// Echoes, after a frame of one byte has said who the peer is.
    private func listener(
        limits: ConnectionLimits = ConnectionLimits(), memory: NetworkMemory = NetworkMemory()
    ) throws -> Fixture {
        try Fixture(limits: limits, memory: memory, keepsPlacesForNodes: true) {
            frame, connection in
            if frame.count == 1 { connection.identify(asNode: frame.array == Self.node) }
            echo(frame, connection)
        }
    }

    private func connect(to fixture: Fixture, as who: [UInt8]) throws -> RawClient {
        let peer = try fixture.connect()
        try peer.write(framed(who))
        #expect(try peer.readFrame() == who)
        return peer
    }

    @Test("admits a node beyond the limit of connections, but no client", arguments: [true, false])
    func connections(isTotal: Bool) throws {
        let limits = ConnectionLimits(maximum: isTotal ? 1 : 100)
        if !isTotal { limits.change(listeners: ["PLAINTEXT": .init(maximum: 1, rate: nil)]) }
        let fixture = try listener(limits: limits)
        let admitted = [
            try connect(to: fixture, as: Self.client), try connect(to: fixture, as: Self.node),
        ]
        let late = try fixture.connect()
        try late.write(framed(Self.client))
        #expect(late.sawEnd())
        #expect(fixture.log.lines.contains { $0.contains("limit of 1 connections") })
        for peer in admitted {
            try peer.write(framed([3, 4]))
            #expect(try peer.readFrame() == [3, 4])
        }
    }

    @Test("closes the oldest of too many connections that say nothing beyond the limit")
    func silentTrials() throws {
        let fixture = try listener(limits: ConnectionLimits(maximum: 0))
        let budget = DescriptorBudget(limit: PosixFileSystem().descriptorLimit, isForNodes: false)
        let silent = try (0..<budget.trials).map { _ in try fixture.connect() }
        _ = try connect(to: fixture, as: Self.node)
        #expect(fixture.ends.tally.wait())
        #expect(silent[0].sawEnd())
        #expect(fixture.log.lines.count { $0.contains("refused the connection") } == 1)
    }

    @Test("has room for another trial whenever one has ended")
    func manyTrials() throws {
        let fixture = try listener(limits: ConnectionLimits(maximum: 0))
        let budget = DescriptorBudget(limit: PosixFileSystem().descriptorLimit, isForNodes: false)
        for _ in 0...2 * budget.trials {
            try fixture.connect().close()
            try #require(fixture.ends.tally.wait())
        }
        _ = try connect(to: fixture, as: Self.node)
    }

    @Test("keeps the limit of an address for nodes too")
    func address() throws {
        let fixture = try listener(limits: ConnectionLimits(maximum: 0, maximumPerAddress: 0))
        #expect(try fixture.connect().sawEnd())
        #expect(fixture.log.lines.contains { $0.contains("max.connections.per.ip") })
    }

    @Test("reads a node's request while clients hold all request memory")
    func memory() throws {
        let fixture = try listener(memory: NetworkMemory(frames: 100_000))
        let content = pattern(90_000)
        let stalled = try connect(to: fixture, as: Self.client)
        try stalled.write(Array(framed(content)[..<50_000]))
        fixture.settle()
        let node = try connect(to: fixture, as: Self.node)
        try node.write(framed(content))
        #expect(try node.readFrame() == content)
        // A request that had waited would have cost the stalled client its connection.
        try stalled.write(Array(framed(content)[50_000...]))
        #expect(try stalled.readFrame() == content)
    }
}
