internal import Synchronization

/// An amount that all requests share, such as memory or a number of streams. Callable from any thread.
final class Allowance: Sendable {
    /// A part of it, which is given back when this is released.
    final class Share: Sendable {
        private let allowance: Allowance
        private let amount = Atomic(0)

        init(of allowance: Allowance) { self.allowance = allowance }

        deinit { allowance.used.subtract(amount.load(ordering: .relaxed), ordering: .relaxed) }

        /// Throws the allowance's error if so much is not left.
        func grow(by more: Int) throws(RegistryError) {
            amount.add(more, ordering: .relaxed)
            if allowance.used.add(more, ordering: .relaxed).newValue > allowance.limit {
                throw allowance.exhausted
            }
        }
    }

    private let limit: Int
    private let exhausted: RegistryError
    private let used = Atomic(0)

    init(_ limit: Int, exhausted: RegistryError) {
        self.limit = limit
        self.exhausted = exhausted
    }

    var inUse: Int { used.load(ordering: .relaxed) }
}
