import LogCore

struct Overdrawn: Error {}
struct InvalidTransfer: Error {}

/// An event-sourced service. An account is the events of its key; everything else derives from them.
struct Bank {
    let store: LogStore
    /// One event for each change of an account: the amount, and a header with the transfer's id.
    let accounts: Topic
    /// The newest balance of each account, for reports.
    let balances: Topic
    /// One letter for each transfer, under its id.
    let outbox: Topic

    init(path: String, segmentBytes: Int = 256 << 20) async throws {
        store = try await LogStore.open(path)
        var settings = TopicSettings()
        settings.indexesKeys = true
        settings.segmentBytes = segmentBytes
        accounts = try await store.openTopic("accounts", settings: settings)
        balances = try await store.openTopic("balances", partitions: 2, settings: .compacted)
        outbox = try await store.openTopic("outbox")
    }

    static func sum(_ events: [LogRecord]) -> Int {
        events.reduce(0) { $0 + ($1.value?.string.flatMap { Int($0) } ?? 0) }
    }

    /// Opens an account, unless it exists.
    func open(_ account: RecordBytes, with amount: Int) async throws {
        do {
            try await store.transaction { transaction in
                try transaction.append(
                    "\(amount)", to: accounts, ifUnchanged: KeyVersion(key: account))
                try transaction.append("\(amount)", key: account, to: balances)
            }
        } catch LogStoreError.unexpectedEndOffset {
            return
        }
    }

    /// Moves money, updates both balances and queues a letter: all of it or nothing.
    func transfer(_ amount: Int, from payer: RecordBytes, to payee: RecordBytes, id: RecordBytes)
        async throws
    {
        guard amount > 0, payer != payee else { throw InvalidTransfer() }
        let headers = [LogHeader("transfer", id)]
        while true {
            let debit = try await accounts.history(forKey: payer)
            let credit = try await accounts.history(forKey: payee)
            let left = Bank.sum(debit.records) - amount
            guard left >= 0 else { throw Overdrawn() }
            do {
                try await store.transaction { transaction in
                    try transaction.append(
                        "-\(amount)", headers: headers, to: accounts, ifUnchanged: debit.version)
                    try transaction.append(
                        "\(amount)", headers: headers, to: accounts, ifUnchanged: credit.version)
                    try transaction.append("\(left)", key: payer, to: balances)
                    try transaction.append(
                        "\(Bank.sum(credit.records) + amount)", key: payee, to: balances)
                    try transaction.append(
                        "\(payer) paid \(amount) to \(payee)", key: id, to: outbox)
                }
                return
            } catch LogStoreError.unexpectedEndOffset {
                continue  // one of the two accounts has changed: decide again
            }
        }
    }

    /// Sends the letters that have not been sent. After a crash the last ones may be sent again.
    func sendLetters(with send: (RecordBytes) -> Void) async throws {
        let letters = outbox.records(try store.cursor(named: "mailer"))
        for try await letter in letters { send(letter.value ?? "") }
        try await letters.commit()
    }
}
