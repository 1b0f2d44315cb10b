/// A place that keeps objects by key: a bucket, or a directory.
///
/// A key has at most 1,024 bytes of UTF-8. It is made of parts that `/` separates, none of which is
/// empty, `.` or `..`. It counts from the store's own prefix.
///
/// Every method may be called from any thread, and must not block. It calls `then` exactly once and
/// within a bounded time, on any thread, possibly before it returns. `then` does not block either.
public protocol ObjectStore: Sendable {
    /// Receives the outcome of a call.
    typealias Completion<Success> = @Sendable (Result<Success, ObjectStoreError>) -> Void

    /// Names the store in messages, for example `s3://bucket/prefix`. It holds no secret.
    var location: String { get }

    /// Stores an object. It is durable on success, and nobody ever sees a part of it.
    ///
    /// After a failure it may still appear, also later.
    func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>)

    /// Reads the bytes of `range`, which is not empty. Returns fewer if the object ends before the range
    /// does, and none if it ends before the range begins.
    func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>)

    /// Lists some of the objects whose keys begin with `prefix`, in any order.
    ///
    /// - Parameters:
    ///   - isShallow: keys with a `/` after the prefix are left out, and their `folders` are listed.
    ///   - token: nil for the first page, and then the last page's `next`.
    func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>)

    /// Deletes an object. It succeeds if there is none.
    func delete(_ key: String, then: @escaping Completion<Void>)
}

/// A part of a listing.
public struct ObjectPage: Sendable, Hashable {
    /// An object in a listing.
    public struct Entry: Sendable, Hashable {
        /// The whole key, as `get` takes it.
        public var key: String
        /// The object's bytes.
        public var size: Int
        /// When it was stored, by the store's clock, in milliseconds since 1970-01-01 UTC.
        public var modified: Int64

        /// An entry with these values.
        public init(key: String, size: Int, modified: Int64) {
            self.key = key
            self.size = size
            self.modified = modified
        }
    }

    /// May be empty although more pages follow.
    public var entries: [Entry]
    /// In a shallow listing, the beginnings of deeper keys, up to and including the first `/` after the prefix.
    public var folders: [String]
    /// The token for the next page; nil on the last one.
    public var next: String?

    /// A page with these values.
    public init(entries: [Entry], folders: [String] = [], next: String? = nil) {
        self.entries = entries
        self.folders = folders
        self.next = next
    }
}

/// Why a call to an `ObjectStore` has failed. `"\(error)"` is one sentence without secrets.
public struct ObjectStoreError: Error, Sendable, Hashable, CustomStringConvertible {
    /// What the caller can do about an error.
    public struct Kind: Sendable, Hashable {
        private let number: UInt8

        /// There is no object with that key.
        public static let missing = Kind(number: 0)
        /// The URL, the credentials or the rights are wrong, or the store is full. It needs a person.
        public static let refused = Kind(number: 1)
        /// The store is slow, away or overloaded. Trying again may succeed.
        public static let unavailable = Kind(number: 2)
    }

    /// What the caller can do about it.
    public let kind: Kind
    /// What has failed, where and why.
    public let description: String

    /// An error of that kind. `description` must hold no secret.
    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// The error for a key that has no object.
    public static func missing(_ key: String, in location: String) -> ObjectStoreError {
        ObjectStoreError(.missing, "\(location) has no object \(key)")
    }
}
