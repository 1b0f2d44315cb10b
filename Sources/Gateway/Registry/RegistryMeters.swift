internal import ApusPrimitives

/// The registry's counters. For any thread.
struct RegistryMeters: Sendable {
    enum Counter: Int, CaseIterable {
        case catchUps, transactions, retries, unreadable, idConflicts
    }

    private let bank = CounterBank(count: Counter.allCases.count)

    func add(_ counter: Counter, _ amount: Int = 1) {
        bank.add(UInt64(amount), to: counter.rawValue)
    }

    subscript(counter: Counter) -> Int64 { Int64(truncatingIfNeeded: bank[counter.rawValue]) }
}
