import LogCore

#if os(macOS)
import Darwin
#else
import Glibc
#endif

/// The two halves of the test that kills the service.
enum Trial {
    struct Failure: Error {
        let reason: String
    }

    private static let names = (0..<20).map { RecordBytes("account-\($0)") }
    private static let openingBalance = 1000

    /// With small segments, so that kills also meet new segments and the key index's files.
    private static func openBank(_ path: String) async throws -> Bank {
        try await Bank(path: path, segmentBytes: 16 << 10)
    }

    /// Transfers money until it is killed, and prints the id of each transfer that has been committed.
    static func work(in path: String) async throws {
        let bank = try await openBank(path)
        for name in names { try await bank.open(name, with: openingBalance) }
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            for _ in 0..<8 {
                tasks.addTask { while true { try await transferSomething(in: bank) } }
            }
            try await tasks.next()
        }
    }

    private static func transferSomething(in bank: Bank) async throws {
        let (pair, id) = (names.shuffled(), "\(UInt64.random(in: 0 ... .max))")
        do {
            try await bank.transfer(.random(in: 1...600), from: pair[0], to: pair[1], id: "\(id)")
            // One write, so that a kill leaves no half line.
            _ = write(STDOUT_FILENO, id + "\n", id.utf8.count + 1)
        } catch is Overdrawn {
            try await bank.sendLetters { _ in }
        }
    }

    /// Checks the books against the ids on standard input.
    static func audit(in path: String) async throws {
        let bank = try await openBank(path)
        func require(_ condition: Bool, _ reason: String) throws {
            if !condition { throw Failure(reason: reason) }
        }
        var events: [LogRecord] = []
        for try await event in bank.accounts.records() { events.append(event) }
        try require(Bank.sum(events) == names.count * openingBalance, "money was made or lost")

        let balances = try await bank.balances.table()
        for name in names {
            let history = try await bank.accounts.history(forKey: name).records
            try require(
                history == events.filter { $0.key == name }, "the index of \(name) is wrong")
            try require(Bank.sum(history) >= 0, "\(name) is overdrawn")
            try require(balances[name] == "\(Bank.sum(history))", "the balance of \(name) is wrong")
        }

        let transfers = Dictionary(grouping: events.compactMap { $0.header("transfer") }) { $0 }
        try require(transfers.values.allSatisfy { $0.count == 2 }, "a transfer is not whole")
        var letters: [RecordBytes] = []
        for try await letter in bank.outbox.records() { letters.append(letter.key ?? "") }
        try require(
            letters.count == transfers.count && Set(letters) == Set(transfers.keys),
            "transfers and letters differ")
        while let id = readLine() {
            try require(transfers["\(id)"] != nil, "transfer \(id) was acknowledged and is lost")
        }
        // Not closed: the next start has to recover, too.
        print("the books are right after \(transfers.count) transfers")
    }
}
