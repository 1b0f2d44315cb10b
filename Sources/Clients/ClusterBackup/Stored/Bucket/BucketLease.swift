internal import ApusObjectStorage
internal import ApusPrimitives

/// Tells backups and prunes that a restore is reading a bucket's prefix. They go on, but delete no records.
///
/// A reader writes its object before it reads the manifest, and a writer lists these objects after it has
/// replaced the manifest. So either the writer sees the reader, or the reader sees the new manifest.
struct BucketLease: Sendable {
    static let folder = "apus-cluster-backup.readers/"
    /// Longer than a restore outlasts a failing bucket.
    private static let lifeMilliseconds: Int64 = 300_000

    private let store: any ObjectStore
    private let key = "\(Self.folder)\(UUID128.random(PosixRandom()))"

    /// nil if the reader's key has no right to write.
    init?(in store: any ObjectStore) {
        self.store = store
        do { try renew() } catch { return nil }
    }

    func renew() throws { try store.wait { store.put(key, ObjectData([1]), then: $0) } }

    /// If that fails, the object expires.
    func release() { try? store.wait { store.delete(key, then: $0) } }

    /// Whether a restore is reading. Deletes the objects of those that were killed.
    ///
    /// - Precondition: the caller has just renewed the `BucketLock`, whose object shows the store's clock.
    static func isHeld(in store: any ObjectStore) throws -> Bool {
        let leases = try store.entries(under: folder)
        if leases.isEmpty { return false }
        guard let now = try store.entries(under: BucketLock.folder).map(\.modified).max() else {
            return true
        }
        let expired = leases.filter { now &- $0.modified >= lifeMilliseconds }
        try store.waitForAll(expired) { store.delete($0.key, then: $1) }
        return expired.count < leases.count
    }
}
