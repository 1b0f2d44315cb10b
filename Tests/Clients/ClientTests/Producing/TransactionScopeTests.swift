import ApusBrokerHarness
import ApusPrimitives
import ApusRecordFormat
import ApusTestSupport
import Testing

@testable import ApusClient

@Suite("Transactions of both generations, against a broker")
struct TransactionScopeTests {
    /// Markers are written after EndTxn has been answered.
    private func expectLog(_ expected: [String], _ cluster: Cluster, partition: Int32 = 0)
        async throws
    {
        try await eventually {
            (try? await cluster.storedRecords(partition: partition).count) ?? 0 >= expected.count
        }
        let stored = try await cluster.storedRecords(partition: partition)
        #expect(stored.map { $0.value?.text } == expected)
    }

    @Test(
        "returning commits, and throwing or being cancelled aborts", arguments: [1, 2] as [Int16])
    func ending(version: Int16) async throws {
        try await withTopic(partitions: 2, transactionVersion: version) { cluster in
            let kafka = cluster.kafka()
            let escaped = try await kafka.transaction(id: "x") { transaction in
                try await transaction.enqueue("a", to: .text, partition: 0)
                try await transaction.enqueue("b", to: .text, partition: 1)
                let nested = try await failure { try await kafka.transaction(id: "x") { _ in } }
                #expect(nested?.kind == .invalidArgument)
                return transaction
            }
            await #expect(throws: NeverHappened.self) {
                try await kafka.transaction(id: "x") { transaction in
                    try await transaction.send("c", to: .text, partition: 0)
                    throw NeverHappened()
                }
            }
            let cancelled = Task {
                try await kafka.transaction(id: "x") { transaction in
                    try await transaction.send("d", to: .text, partition: 0)
                    unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                }
            }
            await #expect(throws: CancellationError.self) { try await cancelled.value }
            try await kafka.transaction(id: "x") { _ in }
            try await kafka.transaction(id: "x") { transaction in
                let late = try await failure { try await escaped.enqueue("late", to: .text) }
                #expect(late?.kind == .invalidArgument)
                try await transaction.enqueue("e", to: .text, partition: 0)
            }
            try await expectLog(
                ["a", "commit", "c", "abort", "d", "abort", "e", "commit"], cluster)
            try await expectLog(["b", "commit"], cluster, partition: 1)
            let scope = try kafka.transactionalProducer("x").producer.withState {
                $0.machine.transaction
            }
            #expect(scope?.addsPartitions == (version == 1))
        }
    }

    @Test(
        "rule 18: a failed record aborts the transaction even if its error is caught",
        arguments: [1, 2] as [Int16])
    func failedRecord(version: Int16) async throws {
        let limit = [("max.message.bytes", "200")]
        try await withTopic(settings: limit, transactionVersion: version) { cluster in
            let kafka = cluster.kafka()
            let error = try await failure {
                try await kafka.transaction(id: "x") { transaction in
                    try await transaction.send("a", to: .text)
                    _ = try? await transaction.send(String(repeating: "x", count: 999), to: .text)
                }
            }
            #expect(error?.kind == .recordTooLarge && error?.isOutcomeUnknown == false)
            _ = try await kafka.transaction(id: "x") { try await $0.enqueue("b", to: .text) }
            try await expectLog(["a", "abort", "b", "commit"], cluster)
        }
    }

    @Test(
        "a second producer with the id fences the first for good", arguments: [1, 2] as [Int16],
        [false, true])
    func fencing(version: Int16, sendsMore: Bool) async throws {
        try await withTopic(transactionVersion: version) { cluster in
            let (old, new) = (cluster.kafka(), cluster.kafka())
            let error = try await failure {
                try await old.transaction(id: "x") { transaction in
                    try await transaction.send("old", to: .text)
                    _ = try await new.transaction(id: "x") {
                        try await $0.enqueue("new", to: .text)
                    }
                    if sendsMore { try await transaction.send("refused", to: .text) }
                }
            }
            #expect(error?.kind == .fenced && error?.isOutcomeUnknown == false)
            #expect(
                try await failure { try await old.transaction(id: "x") { _ in } }?.kind == .fenced)
            try await expectLog(["old", "abort", "new", "commit"], cluster)
        }
    }

    @Test(
        "clients that share an id as a lock take it from each other", arguments: [1, 2] as [Int16])
    func sharedID(version: Int16) async throws {
        try await withTopic(transactionVersion: version) { cluster in
            let (first, second) = (cluster.kafka(), cluster.kafka())
            let error = try await failure {
                try await first.fencingTransaction(id: "x") { transaction in
                    try await transaction.send("lost", to: .text)
                    try await second.fencingTransaction(id: "x") {
                        try await $0.enqueue("second", to: .text)
                    }
                }
            }
            #expect(error?.kind == .fenced)
            try await first.fencingTransaction(id: "x") { try await $0.enqueue("first", to: .text) }
            try await expectLog(["lost", "abort", "second", "commit", "first", "commit"], cluster)
        }
    }

    @Test("a transaction outlasts restarts of its broker")
    func restart() async throws {
        let broker = try TestBroker(
            ["transaction.state.log.num.partitions=1"], port: TestBroker.freePort())
        try await withCluster(broker.endpoint) { cluster in
            _ = try await Admin(cluster).create(NewTopic(name: "t", partitions: 1))
            try await eventually { (try? await cluster.topic("t")) != nil }
            try await cluster.kafka().transaction(id: "x") { transaction in
                for value in ["a", "b"] {
                    try await transaction.send(value, to: .text)
                    broker.stop()
                    try broker.restart()
                }
            }
            try await expectLog(["a", "b", "commit"], cluster)
        }
    }
}
