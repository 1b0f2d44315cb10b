import ApusGroupsAndTransactions
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

private let states = TransactionalProducer.statusNames

@Suite("Transactions: their coordinator")
struct TransactionShardTests {
    private func writer(_ id: ProducerID, _ epoch: Int16) -> TransactionalWriter {
        TransactionalWriter(id: id, epoch: ProducerEpoch(epoch))
    }

    // MARK: Producers

    @Test("the next producer with an id has the next epoch, and the one before is fenced")
    func fencing() throws {
        let world = TransactionScenario()
        let first = try world.producer()
        #expect(first.epoch == ProducerEpoch(0))
        let second = try world.producer()
        #expect(second == writer(first.id, 1))
        #expect(try world.add([0], by: first) == .producerFenced)
        #expect(try world.end(.commit, by: first).code == .producerFenced)
        #expect(try world.begin(as: first).code == .producerFenced)
        #expect(try world.add([0], by: second) == .noError)
        #expect(try world.producer("other").id != first.id)
    }

    @Test("a producer that begins while its predecessor's transaction is open has that aborted")
    func abortOfPredecessor() throws {
        let world = TransactionScenario()
        let first = try world.producer()
        #expect(try world.add([0, 1], by: first) == .noError)
        #expect(try world.begin().code == .concurrentTransactions)
        #expect(try world.end(.commit, by: first).code == .producerFenced)
        let order = try #require(world.orders.first)
        #expect(order.outcome == .abort && order.partitions.count == 2)
        // What the first one still sends is older than the marker.
        #expect(order.producer == writer(first.id, 1))
        #expect(try world.begin().code == .concurrentTransactions)
        #expect(world.orders.count == 1)
        world.writeMarkers()
        #expect(try world.producer() == writer(first.id, 2))
    }

    @Test("a request that has waited for a producer id does not fence the retry that overtook it")
    func overtaken() throws {
        let world = TransactionScenario()
        let retry = try world.producer()
        #expect(try world.begin(afterWaitingFor: ProducerID(7)) == .concurrentTransactions)
        #expect(try world.add([0], by: retry) == .noError)
    }

    @Test("a producer that goes on after an error has the next epoch, also when it asks twice")
    func goingOn() throws {
        let world = TransactionScenario()
        let first = try world.producer()
        let next = try world.begin(as: first).producer
        #expect(next == writer(first.id, 1))
        #expect(try world.begin(as: first).producer == next)
        let third = try world.begin(as: next).producer
        #expect(third == writer(first.id, 2))
        #expect(try world.begin(as: first).code == .producerFenced)
        // Nobody knows any more who had the last epoch.
        try world.restart()
        #expect(try world.begin(as: next).code == .producerFenced)
        #expect(try world.begin(as: third).producer == writer(first.id, 3))
    }

    @Test("where the epochs of a producer id are used up, there is a new one")
    func exhausted() throws {
        let world = TransactionScenario()
        var producer = try world.producer()
        let first = producer.id
        while producer.epoch.rawValue < .max - 1 {
            producer = try #require(try world.begin(as: producer).producer)
        }
        #expect(producer.id == first)
        let next = try #require(try world.begin(as: producer).producer)
        #expect(next.id != first && next.epoch == ProducerEpoch(0))
        #expect(try world.begin(as: producer).producer == next)
        #expect(try world.add([0], by: producer) == .invalidProducerIdMapping)
    }

    @Test("a fenced last epoch is followed by a new producer id")
    func fencedLastEpoch() throws {
        let world = TransactionScenario()
        let producer = try world.producerInLastEpoch()
        #expect(try world.add([0], by: producer) == .noError)
        #expect(try world.begin().code == .concurrentTransactions)
        #expect(world.orders.first?.producer.epoch == ProducerEpoch(.max))
        world.writeMarkers()
        let fence = writer(producer.id, .max)
        #expect(try world.add([0], by: fence) == .producerFenced)
        #expect(try world.end(.abort, by: fence, version: 5).code == .producerFenced)
        let next = try world.producer()
        #expect(next.id != producer.id && next.epoch == ProducerEpoch(0))
    }

    @Test("timeouts and names of producers are checked")
    func invalidProducers() throws {
        let world = TransactionScenario { $0.maximumTimeout = 1000 }
        #expect(try world.begin(timeout: 0).code == .invalidTransactionTimeout)
        #expect(try world.begin(timeout: 1001).code == .invalidTransactionTimeout)
        #expect(try world.begin(timeout: 1000).code == .noError)
        #expect(try world.begin("", timeout: 1000).code == .invalidRequest)
        // No record can hold it.
        let long = String(repeating: "x", count: 32_768)
        #expect(try world.begin(long, timeout: 1000).code == .invalidRequest)
        let half = TransactionalWriter(id: ProducerID(5), epoch: .none)
        #expect(try world.begin(timeout: 1000, as: half).code == .invalidRequest)
    }

    // MARK: Partitions

    @Test("partitions that are in the transaction already are not written again")
    func additions() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        #expect(try world.add([0, 1], by: producer) == .noError)
        let count = world.log.count
        #expect(try world.add([1], by: producer) == .noError)
        #expect(world.log.count == count)
        #expect(try world.add([1, 2], by: producer) == .noError)
        #expect(try world.describe().topics.map(\.partitions) == [[0, 1, 2]])
        #expect(try world.add([0], by: producer, to: "other") == .invalidProducerIdMapping)
        let other = TransactionalWriter(id: ProducerID(1), epoch: producer.epoch)
        #expect(try world.add([0], by: other) == .invalidProducerIdMapping)
    }

    @Test("a leader hears which partitions an open transaction has")
    func verification() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        #expect(try world.verify([0], by: producer) == [.transactionAbortable])
        #expect(try world.add([0], by: producer) == .noError)
        #expect(try world.verify([0, 5], by: producer) == [.noError, .transactionAbortable])
        #expect(try world.end(.commit, by: producer).code == .noError)
        #expect(try world.verify([0], by: producer) == [.concurrentTransactions])
        world.writeMarkers()
        #expect(try world.verify([0], by: producer) == [.transactionAbortable])
        #expect(try world.verify([0], by: writer(producer.id, 7)) == [.producerFenced])
    }

    // MARK: The end

    @Test("up to version 4, a transaction can end in some states only", arguments: states)
    func classicEnd(state: String) throws {
        let expected: [String: (commit: ErrorCode, abort: ErrorCode)] = [
            "Empty": (.invalidTxnState, .invalidTxnState), "Ongoing": (.noError, .noError),
            "PrepareCommit": (.concurrentTransactions, .concurrentTransactions),
            "PrepareAbort": (.concurrentTransactions, .concurrentTransactions),
            "CompleteCommit": (.noError, .invalidTxnState),
            "CompleteAbort": (.invalidTxnState, .noError),
        ]
        for outcome in [TransactionalProducer.Outcome.commit, .abort] {
            let world = TransactionScenario()
            let producer = try world.producer()
            try world.bring(to: state, by: producer)
            #expect(try world.state == state)
            let result = try world.end(outcome, by: producer)
            let codes = try #require(expected[state])
            #expect(result.code == (outcome == .commit ? codes.commit : codes.abort))
            #expect(try world.describe().producerEpoch == 0)
        }
    }

    @Test("from version 5 on, each end gives the next epoch", arguments: states)
    func laterEnd(state: String) throws {
        let expected: [String: (commit: ErrorCode, abort: ErrorCode)] = [
            "Empty": (.invalidTxnState, .noError), "Ongoing": (.noError, .noError),
            "PrepareCommit": (.concurrentTransactions, .concurrentTransactions),
            "PrepareAbort": (.concurrentTransactions, .concurrentTransactions),
            "CompleteCommit": (.invalidTxnState, .noError),
            "CompleteAbort": (.invalidTxnState, .noError),
        ]
        for outcome in [TransactionalProducer.Outcome.commit, .abort] {
            let world = TransactionScenario()
            let producer = try world.producer()
            try world.bring(to: state, by: producer)
            let result = try world.end(outcome, by: producer, version: 5)
            let codes = try #require(expected[state])
            let code = outcome == .commit ? codes.commit : codes.abort
            #expect(result.code == code)
            guard code == .noError else { continue }
            let next = writer(producer.id, 1)
            #expect(result.producer == next)
            world.writeMarkers()
            // Whoever did not hear the answer asks again.
            #expect(try world.end(outcome, by: producer, version: 5).producer == next)
            let other: TransactionalProducer.Outcome = outcome == .commit ? .abort : .commit
            #expect(try world.end(other, by: producer, version: 5).code == .invalidTxnState)
            #expect(try world.add([0], by: next) == .noError)
            #expect(try world.end(outcome, by: producer, version: 5).code == .producerFenced)
            #expect(try world.state == "Ongoing")
        }
    }

    @Test("from version 5 on, the end of the last epoch gives a new producer id")
    func laterExhausted() throws {
        let world = TransactionScenario()
        let producer = try world.producerInLastEpoch()
        #expect(try world.add([0], by: producer) == .noError)
        let next = try #require(try world.end(.commit, by: producer, version: 5).producer)
        #expect(next.id != producer.id && next.epoch == ProducerEpoch(0))
        #expect(world.orders.first?.producer == writer(producer.id, .max))
        // The client knows the new id before the coordinator works with it.
        #expect(try world.add([0], by: next) == .concurrentTransactions)
        world.writeMarkers()
        #expect(try world.end(.commit, by: producer, version: 5).producer == next)
        #expect(try world.add([0], by: next) == .noError)
    }

    @Test("from version 5 on, who aborts after a time-out in the last epoch gets a new producer id")
    func timeoutInLastEpoch() throws {
        let world = TransactionScenario()
        let producer = try world.producerInLastEpoch()
        #expect(try world.add([0], by: producer, clientVersion: 2) == .noError)
        world.pass(milliseconds: 80_000)
        world.writeMarkers()
        #expect(try world.end(.commit, by: producer, version: 5).code != .noError)
        let next = try #require(try world.end(.abort, by: producer, version: 5).producer)
        #expect(next.id != producer.id && next.epoch == ProducerEpoch(0))
        #expect(try world.end(.abort, by: producer, version: 5).producer == next)
        #expect(try world.add([0], by: next) == .noError)
    }

    @Test(
        "without memory new ids and very wide transactions are refused, and the operator is told once"
    )
    func shortOfMemory() throws {
        let world = TransactionScenario(memory: 16_000)
        let producer = try world.producer()
        let codes = try (0..<50).map { try world.begin("id \($0)").code }
        #expect(codes.first == .noError && codes.last == .coordinatorNotAvailable)
        #expect(world.notes.count == 1 && world.notes[0].contains("memory.max"))
        #expect(try world.add(Array(0..<1400), by: producer) == .noError)
        #expect(try world.add(Array(0..<1500), by: producer) == .noError)
        #expect(try world.add(Array(1500..<2500), by: producer) == .coordinatorNotAvailable)
        #expect(try world.end(.abort, by: producer).code == .noError)
        world.writeMarkers()
        #expect(try world.add(Array(1500..<2500), by: producer) == .noError)
    }

    @Test("a transaction has ended when its last partition has the marker")
    func markers() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "PrepareCommit", by: producer)
        let order = try #require(world.orders.first)
        #expect(order.producer == producer && order.outcome == .commit)
        world.writeMarkers(of: order, in: [1])
        world.writeMarkers(of: order, in: [1])
        #expect(try world.state == "PrepareCommit")
        #expect(try world.add([3], by: producer) == .concurrentTransactions)
        world.writeMarkers(of: order, in: [0])
        #expect(try world.state == "CompleteCommit")
        #expect(try world.add([3], by: producer) == .noError)
    }

    @Test(
        "requests for the next transaction wait for the end of the last one, and all of them count",
        arguments: [[[5], [6]], [[6], [5]], [[5], [5], [6]]] as [[[Int32]]])
    func waiting(additions: [[Int32]]) throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "PrepareCommit", by: producer)
        let answers = additions.map { world.addPatiently($0, by: producer) }
        #expect(answers.allSatisfy { $0() == nil })
        world.writeMarkers()
        #expect(answers.allSatisfy { $0() == .noError })
        #expect(try world.describe().topics.map(\.partitions) == [[5, 6]])
        // The time that they had does not end the next ones'.
        #expect(try world.end(.commit, by: producer).code == .noError)
        world.pass(milliseconds: 60)
        let next = world.addPatiently([7], by: producer)
        world.pass(milliseconds: 60)
        #expect(next() == nil)
    }

    @Test("requests for the next transaction wait 100 ms, and no more than four of them")
    func impatience() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "PrepareCommit", by: producer)
        let answers = (0..<4).map { _ in world.addPatiently([5], by: producer) }
        #expect(world.addPatiently([5], by: producer)() == .concurrentTransactions)
        world.pass(milliseconds: 99)
        #expect(answers.allSatisfy { $0() == nil })
        world.pass(milliseconds: 1)
        #expect(answers.allSatisfy { $0() == .concurrentTransactions })
        world.writeMarkers()
        #expect(try world.state == "CompleteCommit")
    }

    @Test("where the log refuses the first request that waited, the next one is served")
    func refusalAfterWaiting() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "PrepareCommit", by: producer)
        let answers = [[5], [6]].map { world.addPatiently($0, by: producer) }
        world.refusal = .coordinatorNotAvailable
        world.refusesAfter = 1
        world.writeMarkers()
        #expect(answers.map { $0() } == [.coordinatorNotAvailable, .coordinatorNotAvailable])
        #expect(try world.state == "CompleteCommit")
    }

    @Test("the end says by which protocol it is, whichever the client wrote by")
    func mixedProtocols() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        #expect(try world.add([0], by: producer, clientVersion: 2) == .noError)
        #expect(try world.end(.commit, by: producer, version: 4).code == .noError)
        let order = try #require(world.orders.first)
        #expect(order.producer == producer && order.transactionVersion == 0)
    }

    @Test("a late answer for the markers of one transaction does not end the next one")
    func lateMarkers() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "PrepareCommit", by: producer)
        let first = try #require(world.orders.first)
        world.writeMarkers()
        try world.bring(to: "PrepareAbort", by: producer)
        world.writeMarkers(of: first)
        #expect(try world.state == "PrepareAbort")
    }

    @Test("the next coordinator writes all markers of what was decided, and only of that")
    func restart() throws {
        let world = TransactionScenario()
        for id in ["a", "b", "t"] {
            #expect(try world.add([0, 1], by: try world.producer(id), to: id) == .noError)
        }
        let producer = try world.producerOfOpenTransaction()
        #expect(try world.end(.abort, by: producer).code == .noError)
        world.writeMarkers(of: world.orders[0], in: [0])
        try world.restart()
        #expect(world.orders.map(\.transactionalID) == ["t"])
        #expect(world.orders.first?.partitions.count == 2)
        world.writeMarkers()
        #expect(try world.state == "CompleteAbort")
        #expect(try world.describe("a").transactionState == "Ongoing")
    }

    @Test("an end that the log did not take is tried again; a request hears of it")
    func refusals() throws {
        let world = TransactionScenario()
        let producer = try world.producer()
        try world.bring(to: "Ongoing", by: producer)
        world.refusal = .coordinatorNotAvailable
        #expect(try world.end(.commit, by: producer).code == .coordinatorNotAvailable)
        #expect(try world.state == "Ongoing" && world.orders.isEmpty)
        world.refusal = nil
        #expect(try world.end(.commit, by: producer).code == .noError)
        world.refusal = .coordinatorNotAvailable
        world.writeMarkers()
        #expect(try world.state == "PrepareCommit")
        world.refusal = nil
        world.pass(milliseconds: 2000)
        #expect(try world.state == "CompleteCommit")
    }

    // MARK: Time

    @Test("a transaction that takes too long is aborted, and its producer fenced")
    func timeouts() throws {
        let world = TransactionScenario()
        let producer = try world.producer(timeout: 15_000)
        try world.bring(to: "Ongoing", by: producer)
        world.pass(milliseconds: 14_000)
        // More partitions give no more time.
        #expect(try world.add([5], by: producer) == .noError)
        #expect(try world.state == "Ongoing")
        world.pass(milliseconds: 7_000)
        #expect(try world.state == "PrepareAbort")
        #expect(world.orders.first?.producer == writer(producer.id, 1))
        world.writeMarkers()
        #expect(try world.end(.commit, by: producer).code == .producerFenced)
        #expect(try world.producer() == writer(producer.id, 2))
    }

    @Test("hundreds that take too long together are aborted in one round, each once")
    func manyTimeouts() throws {
        let world = TransactionScenario()
        for id in (0..<450).map({ "many-\($0)" }) {
            #expect(try world.add([0], by: try world.producer(id, timeout: 1), to: id) == .noError)
        }
        world.pass(milliseconds: 10_000)
        #expect(world.orders.count == 450 && Set(world.orders.map(\.transactionalID)).count == 450)
    }

    @Test("an id that nobody uses is forgotten, one with an open transaction never")
    func expiry() throws {
        let world = TransactionScenario { settings in
            settings.idExpiration = 100_000
            settings.maximumTimeout = .max
        }
        let unused = try world.producer("unused")
        let open = try world.producer("open", timeout: .max)
        #expect(try world.add([0], by: open, to: "open") == .noError)
        for number in 0..<1_100 { _ = try world.producer("many-\(number)") }
        #expect(try world.list().count == 1_102)
        world.pass(milliseconds: 3_700_000)
        #expect(try world.list() == ["open"])
        #expect(try world.add([0], by: unused, to: "unused") == .invalidProducerIdMapping)
        #expect(world.log.last?.value == nil)
        try world.restart()
        #expect(try world.list() == ["open"])
    }

    // MARK: For operators

    @Test("ids are listed by state, producer, duration and name")
    func listing() throws {
        let world = TransactionScenario()
        let first = try world.producer("a-1")
        _ = try world.producer("a-2")
        #expect(try world.add([0], by: try world.producer("b"), to: "b") == .noError)
        world.pass(milliseconds: 5000)
        #expect(try world.add([0], by: first, to: "a-1") == .noError)
        #expect(try world.list() == ["a-1", "a-2", "b"])
        #expect(try world.list { $0.stateFilters = ["Ongoing"] } == ["a-1", "b"])
        #expect(try world.list { $0.producerIdFilters = [first.id.rawValue] } == ["a-1"])
        #expect(try world.list { $0.durationFilter = 1000 } == ["b"])
        #expect(
            try world.describe("c").errorCode == ErrorCode.transactionalIdNotFound.rawValue)
    }
}

extension TransactionScenario {
    /// That of "t", from what operators are shown.
    fileprivate func producerOfOpenTransaction() throws -> TransactionalWriter {
        let state = try describe()
        return TransactionalWriter(
            id: ProducerID(state.producerId), epoch: ProducerEpoch(Int16(state.producerEpoch)))
    }
}
