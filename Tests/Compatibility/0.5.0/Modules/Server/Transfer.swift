import LogCore

/// Puts 10 from one account into another.
public func save(from account: LogPartition, in savings: LogPartition) async throws {
    try await transfer(10, from: account, to: savings)
    print("saved: \(try await balance(of: savings, upTo: savings.endOffset))")
    print("left: \(try await balance(of: account, upTo: account.endOffset))")
}

func transfer(_ amount: Int, from payer: LogPartition, to payee: LogPartition) async throws {
    while true {
        let end = try payer.endOffset
        guard try await balance(of: payer, upTo: end) >= amount else { throw Overdrawn() }
        do {
            try await payer.topic.store.transaction { transaction in
                try transaction.append("-\(amount)", to: payer, expectedEndOffset: end)
                try transaction.append("\(amount)", to: payee)
            }
            return
        } catch LogStoreError.unexpectedEndOffset {
            continue  // somebody else was faster: decide again
        }
    }
}
