package import ApusObjectStorage
internal import ApusPrimitives

/// Keeps what is written in memory, and reads all else from another store, which it never changes. A repair on it
/// makes an archive readable for whoever may not write to the store.
package final class OverlayStore: ObjectStore {
    private let base: any ObjectStore
    private let written = Locked([String: ObjectData]())

    package init(_ base: any ObjectStore) { self.base = base }

    package var location: String { base.location }

    package func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        let whole = ObjectData(bytes: data.bytes)
        written.withLock { $0[key] = whole }
        then(.success(()))
    }

    package func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        guard let bytes = written.withLock({ $0[key] })?.bytes else {
            return base.get(key, range: range, then: then)
        }
        then(.success(ObjectData(bytes: bytes.slice(range.clamped(to: 0..<bytes.count)))))
    }

    /// Lists only the other store's objects.
    package func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        base.list(prefix: prefix, isShallow: isShallow, after: token, then: then)
    }

    package func delete(_ key: String, then: @escaping Completion<Void>) {
        written.withLock { $0[key] = nil }
        then(.success(()))
    }
}
