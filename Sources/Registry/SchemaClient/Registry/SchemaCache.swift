internal import ApusPrimitives

/// What is known about schemas, by some name. Performs no I/O.
///
/// A schema never changes, so a value is kept until the cache is full. A failure is fresh for a few
/// seconds only, because the schema may be registered later. Each kind has its own bound, so that
/// ids in data that has no schema cannot push out the real ones. The oldest entries go first.
struct SchemaCache<Key: Hashable & Sendable, Value: Sendable>: Sendable {
    typealias Outcome = Result<Value, SchemaRegistryError>

    private static var failureLifetime: Duration { .seconds(5) }
    private static var failureLimit: Int { 16_384 }
    /// An entry weighs the bytes of its schema's text, and at least 8 KiB.
    private static var weightLimit: Int { 32 << 20 }

    private var values: [Key: Value] = [:]
    private var valueOrder = Queue<(key: Key, weight: Int)>()
    private var weight = 0
    private var failures: [Key: (error: SchemaRegistryError, time: ContinuousClock.Instant)] = [:]
    private var failureOrder = Queue<Key>()

    /// The last outcome, however old.
    subscript(key: Key) -> Outcome? {
        values[key].map(Outcome.success) ?? failures[key].map { .failure($0.error) }
    }

    /// nil if the registry should be asked.
    func fresh(_ key: Key) -> Outcome? {
        if let value = values[key] { return .success(value) }
        guard let failure = failures[key], .now - failure.time < Self.failureLifetime else {
            return nil
        }
        return .failure(failure.error)
    }

    mutating func store(_ value: Value, for key: Key, textBytes: Int) {
        guard values.updateValue(value, forKey: key) == nil else { return }
        let added = max(textBytes, 8 << 10)
        while weight + added > Self.weightLimit, let oldest = valueOrder.popFirst() {
            values[oldest.key] = nil
            weight -= oldest.weight
        }
        valueOrder.append((key, added))
        weight += added
    }

    mutating func store(failure: SchemaRegistryError, for key: Key) {
        guard failures.updateValue((failure, .now), forKey: key) == nil else { return }
        failureOrder.append(key)
        if failures.count > Self.failureLimit, let oldest = failureOrder.popFirst() {
            failures[oldest] = nil
        }
    }
}
