internal import ApusArchive
internal import ApusLogEngine
internal import ApusObjectStorage
internal import ApusPrimitives

/// An object store for code that blocks. `stop` ends every wait, so a store that hangs cannot hold up `close`.
final class ArchiveConnection: Sendable {
    private struct Waits {
        var sleepers: [Int: WakeUp] = [:]
        var count = 0
        var isStopped = false
    }

    /// How many partitions are uploaded or swept side by side.
    static let width = 16

    let reader: ArchiveReader
    let location: String
    private let waits = Guarded(Waits())

    init(_ settings: ArchiveSettings, world: World) {
        // It sets no rate, and so needs no timer.
        reader = ArchiveReader(
            settings.objects, world: world, sizes: settings.sizes,
            cacheBytes: max(settings.cacheBytes, 0), after: { _, job in job() })
        location = settings.objects.location
    }

    var isStopped: Bool { waits.withLock { $0.isStopped } }

    func stop() {
        let sleepers = waits.withLock { waits in
            waits.isStopped = true
            return Array(waits.sleepers.values)
        }
        for sleeper in sleepers { sleeper.wake() }
    }

    /// Starts a call, and blocks until it has completed.
    ///
    /// - Throws: `closed` after `stop`.
    func outcome<Value: Sendable>(of start: (@escaping @Sendable (Value) -> Void) -> Void)
        throws(LogStoreError) -> Value
    {
        let (sleeper, slot) = (WakeUp(), Locked<Value?>(nil))
        let number = waits.withLock { waits -> Int? in
            if waits.isStopped { return nil }
            waits.count += 1
            waits.sleepers[waits.count] = sleeper
            return waits.count
        }
        guard let number else { throw .closed }
        defer { waits.withLock { $0.sleepers[number] = nil } }
        start { value in
            slot.withLock { $0 = value }
            sleeper.wake()
        }
        sleeper.sleep()
        guard let value = slot.withLock({ $0 }) else { throw .closed }
        return value
    }

    /// As `outcome`, for a call whose error becomes the store's.
    func call<Value: Sendable>(_ start: (@escaping ArchiveCompletion<Value>) -> Void)
        throws(LogStoreError) -> Value
    {
        try outcome(of: start).mapError(translate).get()
    }

    /// As `call`, for the object store itself.
    func request<Value: Sendable>(
        _ start: (any ObjectStore, @escaping @Sendable (Result<Value, ObjectStoreError>) -> Void) ->
            Void
    ) throws(LogStoreError) -> Value {
        try call { then in start(reader.store) { then($0.mapError { .store($0) }) } }
    }

    /// Makes one call for each element side by side, and returns their outcomes in order.
    func outcomes<Element, Value: Sendable>(
        for elements: [Element], _ start: (Element, @escaping @Sendable (Value) -> Void) -> Void
    ) throws(LogStoreError) -> [Value] {
        try outcome { then in
            let gathered = Gathered<Value>(elements.count, then: then)
            for (index, element) in elements.enumerated() {
                start(element) { gathered.put($0, at: index) }
            }
        }
    }

    /// nil if it is missing or damaged.
    func soundIdentity() throws(LogStoreError) -> UUID128? {
        try unlessDamaged { () throws(LogStoreError) in
            try call { ArchiveLedger.keys.readIdentity(from: reader.store, then: $0) }
        }
    }

    /// Gives nil if `read` keeps finding damage. One bad read does not mean that the object is damaged.
    func unlessDamaged<Value>(_ read: () throws(LogStoreError) -> Value?) throws(LogStoreError)
        -> Value?
    {
        for _ in 0..<3 {
            do throws(LogStoreError) { return try read() } catch {
                guard case .damaged = error else { throw error }
            }
        }
        return nil
    }

    func translate(_ error: ArchiveError) -> LogStoreError {
        switch error {
        case .log(let error): LogStoreError(error)
        case .damaged(let key, let reason):
            .damaged(file: location + "/" + key, position: 0, reason: reason)
        case .damagedLog(let place):
            .damaged(file: place.file, position: place.position, reason: place.reason)
        case .store, .diverged, .busy: refusal(error.description)
        }
    }

    func refusal(_ reason: String) -> LogStoreError { .io(path: location, reason: reason) }
}
