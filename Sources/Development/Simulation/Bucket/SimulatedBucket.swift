package import ApusObjectStorage
package import ApusPrimitives

/// The objects of a bucket. As an `ObjectStore` it has no faults, and completes each call before it returns.
/// Processes reach it through a `BucketLink`.
///
/// `@unchecked Sendable`: the thread that runs the agenda and those of its processes take turns.
package final class SimulatedBucket: ObjectStore, @unchecked Sendable {
    struct Object {
        let bytes: Bytes
        let modified: Timestamp
    }

    private let clock: any Clock
    private(set) var objects: [String: Object] = [:]
    /// While it is false, processes are told that there is no such bucket.
    var exists = true
    /// What was deleted lately, and when. A stale listing still has it.
    private var deleted: [(key: String, object: Object, time: Timestamp)] = []
    /// Called after an object is stored, and before one is deleted.
    var whenStored: (String) -> Void = { _ in }
    var whenDeleting: (String) -> Void = { _ in }

    /// The most milliseconds that a listing lags.
    static let longestLag: Int64 = 500

    package init(clock: any Clock) { self.clock = clock }

    package var location: String { "s3://bucket" }

    func keys(under prefix: String) -> [String] {
        objects.keys.filter { $0.utf8.starts(with: prefix.utf8) }.sorted()
    }

    /// The error of S3's NoSuchBucket.
    var absence: ObjectStoreError {
        ObjectStoreError(
            .refused, "the bucket of \(location) does not exist; create it, or check the URL")
    }

    /// The object vanishes, and no process has asked for that.
    func lose(_ key: String) { objects[key] = nil }

    /// - Parameter bit: is counted round the object as often as it takes.
    func flip(bit: Int, of key: String) {
        guard let object = objects[key] else { return }
        var bytes = object.bytes.array
        bytes[bit / 8 % bytes.count] ^= 1 << (bit % 8)
        objects[key] = Object(bytes: Bytes(bytes), modified: object.modified)
    }

    package func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        guard exists else { return then(.failure(absence)) }
        objects[key] = Object(bytes: data.bytes.detached, modified: clock.wall())
        whenStored(key)
        then(.success(()))
    }

    package func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        guard let bytes = objects[key]?.bytes else {
            return then(.failure(.missing(key, in: location)))
        }
        then(.success(ObjectData(bytes: bytes.slice(range.clamped(to: 0..<bytes.count)).detached)))
    }

    package func delete(_ key: String, then: @escaping Completion<Void>) {
        if let object = objects[key] {
            whenDeleting(key)
            let now = clock.wall()
            objects[key] = nil
            deleted.removeAll { $0.time.rawValue < now.rawValue - Self.longestLag }
            deleted.append((key, object, now))
        }
        then(.success(()))
    }

    package func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        then(
            .success(page(prefix: prefix, isShallow: isShallow, after: token, limit: 1000, lag: 0)))
    }

    /// At most `limit` entries and folders, as the bucket was `lag` milliseconds ago.
    func page(prefix: String, isShallow: Bool, after token: String?, limit: Int, lag: Int64)
        -> ObjectPage
    {
        let time = Timestamp(clock.wall().rawValue - lag)
        var visible = objects.filter { $0.key.utf8.starts(with: prefix.utf8) }
        for gone in deleted where gone.time > time && gone.key.hasPrefix(prefix) {
            visible[gone.key] = gone.object
        }
        var names: Set<String> = []
        for (key, object) in visible where lag == 0 || object.modified <= time {
            let slash = isShallow ? key.dropFirst(prefix.count).firstIndex(of: "/") : nil
            names.insert(slash.map { String(key[...$0]) } ?? key)
        }
        // The token counts the pages too, so that an empty page has a new one.
        let last = token?.drop { $0 == "+" } ?? ""
        let rest = names.filter { $0 > last }.sorted()
        var page = ObjectPage(entries: [])
        for name in rest.prefix(limit) {
            guard let object = visible[name] else {
                page.folders.append(name)
                continue
            }
            page.entries.append(
                .init(key: name, size: object.bytes.count, modified: object.modified.rawValue))
        }
        if rest.count > limit { page.next = limit == 0 ? "+" + (token ?? "") : rest[limit - 1] }
        return page
    }
}
