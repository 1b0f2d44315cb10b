import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Transactions when the time of day is wrong")
struct TransactionClockTests {
    private static let month: Int64 = 30 * 86_400_000

    /// Its transaction began 40 s ago, and has 20 s left.
    private func ongoing() throws -> TransactionScenario {
        let world = TransactionScenario { $0.timeoutInterval = 1000 }
        try world.bring(to: "Ongoing", by: try world.producer(timeout: 60_000))
        world.pass(milliseconds: 40_000)
        return world
    }

    private func expectAbort(of world: TransactionScenario, after milliseconds: Int64) throws {
        world.pass(milliseconds: milliseconds)
        #expect(try world.state == "Ongoing")
        world.pass(milliseconds: 1000)
        #expect(try world.state == "PrepareAbort")
    }

    @Test("a jump neither shortens nor extends a transaction", arguments: [month, -month])
    func jump(lead: Int64) throws {
        let world = try ongoing()
        world.clusterTime = { ClusterTime(soleClock: Timestamp($0.rawValue + lead)) }
        try expectAbort(of: world, after: 20_000)
    }

    @Test(
        "a loaded transaction gets the rest of its time-out, and at most all of it",
        arguments: [(0, 20_000), (-month, 60_000)] as [(Int64, Int64)])
    func loaded(lead: Int64, left: Int64) throws {
        let world = try ongoing()
        world.clusterTime = { ClusterTime(soleClock: Timestamp($0.rawValue + lead)) }
        try world.restart()
        try expectAbort(of: world, after: left)
    }

    @Test("an unconfirmed clock aborts no loaded transaction early, and forgets no id")
    func unconfirmed() throws {
        let world = try ongoing()
        _ = try world.producer("unused")
        world.clusterTime = { .unconfirmed(Timestamp($0.rawValue + Self.month)) }
        try world.restart()
        try expectAbort(of: world, after: 60_000)
        world.pass(milliseconds: 3_700_000)
        #expect(try world.list().contains("unused"))
    }
}
