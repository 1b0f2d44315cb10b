import LogCore

/// Puts 100 into an account and tries to take 70 out of it twice.
public func payTwice(from account: LogPartition) async throws {
    try await account.append("100")
    try await withdraw(70, from: account)
    do {
        try await withdraw(70, from: account)
    } catch is Overdrawn {
        print("left: \(try await balance(of: account, upTo: account.endOffset))")
    }
}

func withdraw(_ amount: Int, from account: LogPartition) async throws {
    while true {
        let end = try account.endOffset
        guard try await balance(of: account, upTo: end) >= amount else { throw Overdrawn() }
        do {
            try await account.append("-\(amount)", expectedEndOffset: end)
            return
        } catch LogStoreError.unexpectedEndOffset {
            continue  // somebody else was faster: decide again
        }
    }
}

func balance(of account: LogPartition, upTo end: Int64) async throws -> Int {
    var balance = 0
    for try await change in account.records() where change.offset < end {
        balance += change.value?.string.flatMap { Int($0) } ?? 0
    }
    return balance
}

struct Overdrawn: Error {}
