internal import ApusPrimitives

/// Differs between processes, so that nobody can choose keys that collide.
private let hashSeed = UInt64(truncatingIfNeeded: 0.hashValue)

/// What the hash tables of a job's state need.
extension Bytes {
    /// Memory that its owner fills with `overwrite` before it hands out a slice.
    init(unwritten count: Int) { self = ByteStorage(capacity: count).bytes(0..<count) }

    /// Only the single owner of the memory may call this.
    @inline(__always) func overwrite(with source: Bytes, at index: Int) {
        unsafe source.withUnsafeBytes { unsafe overwrite(with: $0, at: index) }
    }

    /// It is safe: `slice` checks the range, and nobody else reads that part yet.
    @inline(__always) func overwrite(with source: UnsafeRawBufferPointer, at index: Int) {
        unsafe slice(index..<index + source.count).withUnsafeBytes {
            unsafe UnsafeMutableRawBufferPointer(mutating: $0).copyMemory(from: source)
        }
    }

    /// It differs between processes, so it must decide on nothing but places in a table.
    var tableHash: UInt64 { hash(seed: hashSeed) }

    /// For a short key this is several times faster than `Hasher`.
    @inline(__always) func hash(seed: UInt64) -> UInt64 {
        var hash = seed.mixed(with: UInt64(count))
        var last: UInt64 = 0
        if count >= 8 {
            for index in stride(from: 0, to: count - 8, by: 8) {
                hash = hash.mixed(with: load(at: index, as: UInt64.self))
            }
            last = load(at: count - 8, as: UInt64.self)
        } else {
            for index in 0..<count { last = last << 8 | UInt64(self[index]) }
        }
        return hash.mixed(with: last).mixed(with: seed)
    }
}

extension UInt64 {
    /// A hash of this hash and one more word.
    @inline(__always) func mixed(with word: UInt64) -> UInt64 {
        let product = (self ^ word).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        return product.high ^ product.low
    }
}
