internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// Transactions over three partitions of two topics, each of which moves a cursor in the first topic.
extension StoreScene {
    static let transactionCursor = "transactions"
    static let transactionTopics = ["u", "v"]

    var hasTransactions: Bool {
        store?.topics().contains { Self.transactionTopics.contains($0.name) } ?? false
    }

    func makeTransactional() throws(Violation) {
        try call("making topics for transactions") {
            try store?.createTopic("u", partitions: 2, settings: Self.settings)
            try store?.createTopic("v", settings: Self.settings)
        }
    }

    /// - Parameter mayBeRefused: the disk may be full.
    func transact(mayBeRefused: Bool = false) throws(Violation) {
        serial += 1
        let transaction = StoreTransaction(
            value: "\(seed) \(starts) \(serial)", position: Int64(ledger.values.count))
        update { $0.possible.append(transaction) }
        let isCommitted = try call("transaction \(transaction.value)") {
            do {
                try commit(transaction)
                return true
            } catch LogStoreError.storageFull where mayBeRefused {
                return false
            } catch LogStoreError.incomplete where mayBeRefused {
                return false
            }
        }
        guard isCommitted else { return }
        update { ledger in
            ledger.transactions.append(transaction)
            ledger.possible = []
            // Records before a position are on disk before it is.
            ledger.durable = max(ledger.durable, Int(transaction.position))
        }
    }

    private func commit(_ new: StoreTransaction) throws {
        guard let store else { return }
        let topic = try store.topic(Self.topic)
        let cursor = try store.cursor(named: Self.transactionCursor)
        let last = try topic.partition(0).read(from: .offset(new.position - 1))
        try store.transaction { transaction in
            for topic in store.topics() where Self.transactionTopics.contains(topic.name) {
                for partition in topic.partitions {
                    try transaction.append([NewRecord(RecordBytes(new.value))], to: partition)
                }
            }
            try transaction.commit(cursor, after: last, in: topic)
        }
    }

    /// Transactions between other appends, with segments that fill and a clean stop.
    func runTransactions() throws(Violation) {
        try set(Self.settings)
        try append(2)
        try makeTransactional()
        try transact()
        for round in 0..<4 {
            try append(1)
            try transact()
            if round == 1 { try commit("a") }
            if round == 2 {
                try close()
                try open()
            }
        }
    }

    /// Transactions that a full disk refuses, at one step or another.
    func runTransactionsOnFullDisk() throws(Violation) {
        try set(Self.settings)
        try append(2)
        try makeTransactional()
        try transact()
        for room in [100, 250, 400, 600, 680, 760] {
            try append(1)
            disk.faults.capacity = disk.usedBytes + room
            try transact(mayBeRefused: true)
            disk.faults.capacity = nil
            if room != 400 { try transact() }
        }
    }
}
