internal import ApusLogEngine
internal import ApusPrimitives

/// What a key index knows of one record: enough to read it without the rest of its batch.
struct KeyEntry: Sendable {
    static let size = 32

    /// 48 bits of the key's hash, above 16 bits of `byteCount`.
    private let hashAndByteCount: UInt64
    let offset: Int64
    let timestamp: Int64
    /// Where the key begins in the segment's file.
    let position: UInt32
    /// See `checksum(of:keyCount:)`.
    let checksum: UInt32

    /// The key's hash, whose lowest 16 bits are 0.
    var hash: UInt64 { hashAndByteCount & ~0xffff }
    /// Bytes from the key to the end of the record. 0 if it can only be read with its batch, because
    /// that is compressed or the record is large.
    var byteCount: Int { Int(hashAndByteCount & 0xffff) }

    /// - Parameter stored: the record from its key on, and where that lies in the segment's file.
    @inline(__always)
    init(
        key: Bytes, _ secret: KeyHash.Secret, offset: Int64, timestamp: Int64,
        stored: (bytes: Bytes, position: Int)?
    ) {
        self.offset = offset
        self.timestamp = timestamp
        let hash = Self.hash(of: key, secret)
        if let stored, stored.bytes.count <= 0xffff, let place = UInt32(exactly: stored.position) {
            hashAndByteCount = hash | UInt64(stored.bytes.count)
            position = place
            checksum = Self.checksum(of: stored.bytes, keyCount: key.count)
        } else {
            (hashAndByteCount, position, checksum) = (hash, 0, 0)
        }
    }

    static func hash(of key: Bytes, _ secret: KeyHash.Secret) -> UInt64 {
        KeyHash(key, secret).first & ~0xffff
    }

    /// Covers the key's length too, which lies before these bytes.
    static func checksum(of stored: Bytes, keyCount: Int) -> UInt32 {
        CRC32C.checksum(stored, continuing: UInt32(truncatingIfNeeded: keyCount))
    }

    /// The order of a run: by hash, and within a hash by offset.
    func precedes(hash other: UInt64, offset bound: Int64) -> Bool {
        hash != other ? hash < other : offset < bound
    }

    @inline(__always)
    init(in bytes: borrowing Bytes, at start: Int) {
        hashAndByteCount = bytes.load(at: start, as: UInt64.self)
        offset = bytes.load(at: start + 8, as: Int64.self)
        timestamp = bytes.load(at: start + 16, as: Int64.self)
        position = bytes.load(at: start + 24, as: UInt32.self)
        checksum = bytes.load(at: start + 28, as: UInt32.self)
    }

    @inline(__always)
    func write(to bytes: borrowing Bytes, at start: Int) {
        bytes.overwrite(hashAndByteCount, at: start)
        bytes.overwrite(offset, at: start + 8)
        bytes.overwrite(timestamp, at: start + 16)
        bytes.overwrite(position, at: start + 24)
        bytes.overwrite(checksum, at: start + 28)
    }
}

/// Which entries of one key's hash a search asks for.
struct KeySearch: Sendable {
    var offsets: Range<Int64>
    /// How many at most.
    let limit: Int
    var isNewestFirst = false
}
