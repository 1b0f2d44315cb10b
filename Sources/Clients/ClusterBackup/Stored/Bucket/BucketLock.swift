internal import ApusObjectStorage
internal import ApusPrimitives
internal import Synchronization

/// Keeps other backups out of a bucket's prefix, without conditional writes.
///
/// A run writes an object with a new name, and holds the lock if a listing then shows no other. It deletes those that
/// are a minute old, and lists again. To renew, it writes another object, and then checks that its last one is still
/// there. So if a run is taken for dead, either it finds its object gone, or the other run finds the new one.
final class BucketLock: Sendable {
    static let folder = "apus-cluster-backup.locks/"
    static let renewalMilliseconds: Int64 = 15_000
    private static let lifeMilliseconds: Int64 = 60_000

    private let store: any ObjectStore
    /// nil once the lock is lost or given up.
    private let key: Mutex<String?>

    init(in store: any ObjectStore) throws {
        let own = try Self.write(to: store)
        do { try Self.expectOnly(own, in: store) } catch {
            try? store.wait { store.delete(own, then: $0) }
            throw error
        }
        self.store = store
        key = Mutex(own)
    }

    private static func write(to store: any ObjectStore) throws -> String {
        let key = "\(folder)\(UUID128.random(PosixRandom()))"
        try store.wait { store.put(key, ObjectData([1]), then: $0) }
        return key
    }

    private static func expectOnly(_ own: String, in store: any ObjectStore) throws {
        for isLastTry in [false, true] {
            let all = try store.entries(under: folder)
            let others = all.filter { $0.key != own }
            guard let newest = others.map(\.modified).max() else { return }
            // By the store's clock.
            let now = all.first { $0.key == own }?.modified ?? newest
            guard !isLastTry, now &- newest >= lifeMilliseconds else {
                throw BackupFailure(
                    "another backup is using \(store.location); wait until it ends, or for a minute "
                        + "if it was killed")
            }
            try store.waitForAll(others) { store.delete($0.key, then: $1) }
        }
    }

    /// If it returns, no other run has held the lock, and none takes it for a minute.
    func renew() throws {
        let store = store
        try key.withLock { key in
            let lost = BackupFailure(
                "this run no longer holds the lock of \(store.location); run it again")
            guard let last = key else { throw lost }
            let fresh = try Self.write(to: store)
            do {
                _ = try store.wait { store.get(last, range: 0..<1, then: $0) }
            } catch let error as ObjectStoreError {
                try? store.wait { store.delete(fresh, then: $0) }
                if error.kind != .missing { throw error }
                key = nil
                throw lost
            }
            key = fresh
            try? store.wait { store.delete(last, then: $0) }
        }
    }

    /// Leaves the object to expire, so that nobody else writes for a minute.
    func abandon() { key.withLock { $0 = nil } }

    /// If that fails, the object expires.
    func release() {
        guard let last = key.withLock({ $0.take() }) else { return }
        try? store.wait { store.delete(last, then: $0) }
    }
}
