internal import ApusLogEngine
internal import LogCore

/// What a store with one topic of one partition was promised to hold if everything ended now. A
/// call that is under way leaves two possibilities.
struct StoreLedger: Sendable {
    /// The topic's settings; nil: there is no topic.
    var topics: [TopicSettings?] = [nil]
    /// The topic's values, in order, also those whose append has not returned.
    var values: [String] = []
    /// So many of them were acknowledged as on disk.
    var durable = 0
    /// Where each cursor may be; nil: it has no position.
    var positions: [String: [Int64?]] = [:]
    /// The transactions that are committed, in order.
    var transactions: [StoreTransaction] = []
    /// One of these may have been committed after them.
    var possible: [StoreTransaction] = []
    /// Where the backup is, and what it may hold; nil stands for none.
    var backup: (path: String, allowed: [StoreContents?])?
}

/// A transaction over three partitions, which moves a cursor, too.
struct StoreTransaction: Sendable, Equatable {
    /// The record in each partition.
    let value: String
    /// Where the cursor stands afterwards.
    let position: Int64
}

/// What a store holds.
struct ObservedStore: Equatable {
    let topic: TopicSettings?
    let values: [String]
    let positions: [String: Int64]
    /// Of the committed transactions.
    let transactions: [String]
    let transactionCursor: Int64?

    /// - Parameter cursors: those that are asked for.
    init(_ store: LogStore, cursors: [String]) throws {
        var values: [String] = []
        var positions: [String: Int64] = [:]
        let topic = store.topics().first { $0.name == StoreScene.topic }
        if let topic, let partition = topic.partitions.first {
            var reader = topic.reader()
            while let record = try reader.next() {
                guard record.offset == Int64(values.count) else {
                    throw Violation("a record at \(record.offset), after \(values.count) others")
                }
                values.append(record.value?.string ?? "")
            }
            guard try partition.endOffset == Int64(values.count) else {
                throw Violation("\(values.count) records are not all: \(try partition.endOffset)")
            }
            for name in cursors {
                positions[name] = try store.cursor(named: name).position(of: partition)
            }
        }
        transactionCursor = try topic?.partitions.first.flatMap { partition in
            try store.cursor(named: StoreScene.transactionCursor).position(of: partition)
        }
        transactions = try Self.transactions(in: store)
        self.topic = topic?.settings
        self.values = values
        self.positions = positions
    }

    /// - Throws: where a transaction is in some partitions only.
    private static func transactions(in store: LogStore) throws -> [String] {
        var all: [[String]] = []
        for topic in store.topics() where StoreScene.transactionTopics.contains(topic.name) {
            for partition in topic.partitions {
                var values: [String] = []
                var reader = partition.reader()
                while let record = try reader.next() { values.append(record.value?.string ?? "") }
                all.append(values)
            }
        }
        guard let first = all.first, all.allSatisfy({ $0 == first }) else {
            if all.isEmpty { return [] }
            throw Violation("a part of a transaction is there: \(all)")
        }
        return first
    }

    private func checkTransactions(against ledger: StoreLedger) throws(Violation) {
        let allowed = [ledger.transactions] + ledger.possible.map { ledger.transactions + [$0] }
        let isAllowed = allowed.contains { committed in
            committed.map(\.value) == transactions && committed.last?.position == transactionCursor
        }
        try require(
            isAllowed,
            "transactions \(transactions) are there, with the cursor at "
                + "\(String(describing: transactionCursor)), not one of \(allowed)")
    }

    func check(against ledger: StoreLedger) throws(Violation) {
        try checkTransactions(against: ledger)
        try require(
            ledger.topics.contains(topic),
            "the topic's settings are \(String(describing: topic)), not \(ledger.topics)")
        guard topic != nil else { return }
        try require(
            values.elementsEqual(ledger.values.prefix(values.count)),
            "the records are \(values), \(ledger.values) were written")
        try require(
            values.count >= ledger.durable,
            "\(values.count) records are there, \(ledger.durable) were durable")
        for (name, allowed) in ledger.positions.sorted(by: { $0.key < $1.key }) {
            let position = positions[name]
            try require(
                allowed.contains(position),
                "cursor \(name) is at \(String(describing: position)), not at one of \(allowed)")
            try require(
                position ?? 0 <= values.count,
                "cursor \(name) is at \(position ?? 0), the topic ends at \(values.count)")
        }
    }

    /// All of it is on disk.
    var ledger: StoreLedger {
        var ledger = StoreLedger()
        ledger.topics = [topic]
        ledger.values = values
        ledger.durable = values.count
        ledger.positions = positions.mapValues { [$0] }
        ledger.transactions = transactions.map {
            StoreTransaction(value: $0, position: transactionCursor ?? 0)
        }
        return ledger
    }
}
