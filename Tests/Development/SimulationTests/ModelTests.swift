import ApusSimulation
import ApusTestSupport
import Testing

@Suite("Logs and a model of them", .needsOptimiser)
struct ModelTests {
    @Test(
        "random operations leave a log as the model says",
        arguments: 1...8 as ClosedRange<UInt64>)
    func agrees(seed: UInt64) throws {
        let round = ModelRound(seed: seed)
        try round.run()
        #expect(round.trace.count == ModelRound.operations)
    }

    @Test(
        "a store's follower, backups and key indexes agree with what was committed",
        arguments: [1, 2, 3, 4, 9_501_271] as [UInt64])
    func store(seed: UInt64) throws {
        let round = StoreRound(seed: seed)
        try round.run()
        #expect(round.trace.count > StoreRound.operations)
    }

    @Test(
        "a store reads what it has evicted, and is restored as it was at one moment",
        arguments: [1, 2, 9_500_128] as [UInt64])
    func archive(seed: UInt64) throws {
        let round = StoreArchiveRound(seed: seed)
        try round.run()
        #expect(round.trace.count > StoreArchiveRound.operations)
    }

    @Test(
        "an operator who follows a store's advice keeps its records, in each kind of accident",
        arguments: 0..<15 as Range<UInt64>)
    func storeOperator(accident: UInt64) throws {
        let round = StoreArchiveRound(seed: 3 * accident + accident % 3)
        try round.run(operations: 0)
        #expect(round.trace.contains { $0.hasPrefix("the accident") })
    }

    @Test("a restore may have the evicted records that retention has removed since the last upload")
    func retentionAfterUpload() throws {
        let round = StoreArchiveRound(seed: 45)
        try round.run(operations: 0)
        #expect(round.trace.contains("the operator wants the replaced records back"))
    }

    /// Open transactions and producers that a start forgot, or remembered too long, after
    /// retention and cleaning.
    @Test("seeds that found a difference find none", arguments: [555, 9735] as [UInt64])
    func regression(seed: UInt64) throws {
        try ModelRound(seed: seed).run()
    }

    @Test("a model that is wrong is found out", arguments: ModelMistake.allCases)
    func mistake(_ mistake: ModelMistake) {
        #expect(throws: Violation.self) {
            try ModelRound(seed: 1, mistake: mistake).run()
        }
    }
}
