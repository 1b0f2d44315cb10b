internal import ApusPrimitives

/// A value that several threads may ask for, and the first one gets.
final class Handover<Value: Sendable>: Sendable {
    private let value: Guarded<Value?>

    init(_ value: Value) { self.value = Guarded(value) }

    func take() -> Value? { value.withLock { $0.take() } }
}
