internal import ApusObjectStorage
internal import ApusPrimitives

/// Calls that block, as those on files do. A store completes on threads of its own.
extension ObjectStore {
    func wait<Value: Sendable>(_ begin: (@escaping Completion<Value>) -> Void) throws -> Value {
        try waitForAll([()]) { begin($1) }[0]
    }

    /// Runs a call for each item, 16 at a time. The results are in any order. A failure ends it after the calls under way.
    @discardableResult
    func waitForAll<Item, Value: Sendable>(
        _ items: [Item], _ begin: (Item, @escaping Completion<Value>) -> Void
    ) throws -> [Value] {
        var values: [Value] = []
        for start in stride(from: 0, to: items.count, by: 16) {
            let group = items[start...].prefix(16)
            let (results, wakeUp) = (Locked<[Result<Value, ObjectStoreError>]>([]), WakeUp())
            for item in group {
                begin(item) { result in
                    results.withLock { $0.append(result) }
                    wakeUp.wake()
                }
            }
            for _ in group { wakeUp.sleep() }
            values += try results.withLock { $0 }.map { try $0.get() }
        }
        return values
    }

    func entries(under prefix: String) throws -> [ObjectPage.Entry] {
        try wait { reduce(prefix: prefix, into: [ObjectPage.Entry](), { $0.append($1) }, then: $0) }
    }
}
