import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("A transaction coordinator whose log may have lost its end")
struct TransactionLossTests {
    private let scenario = TransactionScenario()

    @Test(
        "fences every producer, commits nothing in doubt, and gives the next one another id",
        arguments: TransactionalProducer.statusNames)
    func fences(state: String) throws {
        let old = try scenario.producer()
        try scenario.bring(to: state, by: old)
        try scenario.load(scenario.log, endsWithGap: true)
        #expect(scenario.orders.allSatisfy { $0.outcome == .abort })
        #expect(scenario.orders.isEmpty != ["Ongoing", "PrepareAbort"].contains(state))
        scenario.writeMarkers()
        #expect(try scenario.add([0], by: old) == .producerFenced)
        #expect(try !scenario.confirms(old, in: 0))
        #expect(try scenario.producer().id != old.id)
    }

    @Test("writes its fences when the log takes them, so that they outlast the gap")
    func written() throws {
        let old = try scenario.producer()
        scenario.refusal = .coordinatorNotAvailable
        try scenario.load(scenario.log, endsWithGap: true)
        scenario.pass(milliseconds: 10)
        scenario.refusal = nil
        scenario.pass(milliseconds: 1000)
        try scenario.restart()
        #expect(try scenario.add([0], by: old) == .producerFenced)
    }

    @Test("completes a commit that has an epoch of its own, but not the next transaction")
    func ownEpoch() throws {
        try scenario.raiseTransactionVersion()
        let old = try scenario.producer()
        #expect(try scenario.add([0], by: old, clientVersion: 2) == .noError)
        let next = try #require(try scenario.end(.commit, by: old, version: 5).producer)
        try scenario.load(scenario.log, endsWithGap: true)
        #expect(scenario.orders.map(\.outcome) == [.commit])
        #expect(try scenario.confirms(old, in: 0) && !scenario.confirms(next, in: 0))
        scenario.writeMarkers()
        try scenario.restart()
        #expect(try scenario.add([0], by: next) == .producerFenced)
    }

    /// A power cut makes a whole log suspect if it is not listed as synced. A seed then says that a transaction "is lost".
    @Test("completes an acknowledged commit without KIP-890, if the log has in fact lost nothing")
    func suspectedLoss() throws {
        try scenario.bring(to: "PrepareCommit", by: try scenario.producer())
        try scenario.load(scenario.log, endsWithGap: true)
        withKnownIssue("nothing tells a suspected loss from a real one") {
            #expect(scenario.orders.map(\.outcome) == [.commit])
        }
    }

    @Test("without a loss, confirms only the partitions of a transaction that is under way")
    func confirms() throws {
        let producer = try scenario.producer()
        try scenario.bring(to: "PrepareCommit", by: producer)
        #expect(try scenario.confirms(producer, in: 1) && !scenario.confirms(producer, in: 2))
        scenario.writeMarkers()
        #expect(try !scenario.confirms(producer, in: 1))
    }
}
