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

    /// It is safe: the range is checked, and nobody else reads that part yet.
    @inline(__always) func overwrite(with source: UnsafeRawBufferPointer, at index: Int) {
        unsafe withUnsafeBytes {
            unsafe UnsafeMutableRawBufferPointer(mutating: $0).overwrite(with: source, at: index)
        }
    }

    /// It differs between processes, so it must decide on nothing but places in a table.
    var tableHash: UInt64 { unsafe withUnsafeBytes { unsafe $0.tableHash } }

    func hash(seed: UInt64) -> UInt64 { unsafe withUnsafeBytes { unsafe $0.hash(seed: seed) } }
}

extension UnsafeMutableRawBufferPointer {
    /// Traps unless the bytes fit, also in an optimised build.
    @inline(__always) func overwrite(with source: UnsafeRawBufferPointer, at index: Int) {
        precondition(index >= 0 && source.count <= count - index, "range outside bytes")
        unsafe Self(rebasing: self[index...]).copyMemory(from: source)
    }

    /// Writes a big-endian integer, and traps unless it fits.
    @inline(__always) func overwrite(_ number: some FixedWidthInteger, at index: Int) {
        unsafe Swift.withUnsafeBytes(of: number.bigEndian) { unsafe overwrite(with: $0, at: index) }
    }
}

/// All of these are safe, because they read only below `count`.
extension UnsafeRawBufferPointer {
    @inline(__always) var tableHash: UInt64 { unsafe hash(seed: hashSeed) }

    /// For a short key this is several times faster than `Hasher`.
    @inline(__always) func hash(seed: UInt64) -> UInt64 {
        var hash = seed.mixed(with: UInt64(count))
        var last: UInt64 = 0
        if count >= 8 {
            for index in stride(from: 0, to: count - 8, by: 8) {
                hash = unsafe hash.mixed(with: word(at: index))
            }
            last = unsafe word(at: count - 8)
        } else {
            for index in 0..<count { last = unsafe last << 8 | UInt64(self[index]) }
        }
        return hash.mixed(with: last).mixed(with: seed)
    }

    @inline(__always) func hasSameBytes(as other: UnsafeRawBufferPointer) -> Bool {
        guard count == other.count else { return false }
        guard count >= 8 else { return unsafe elementsEqual(other) }
        for index in stride(from: 0, to: count - 8, by: 8)
        where unsafe word(at: index) != other.word(at: index) { return false }
        return unsafe word(at: count - 8) == other.word(at: count - 8)
    }

    @inline(__always) private func word(at index: Int) -> UInt64 {
        unsafe UInt64(bigEndian: loadUnaligned(fromByteOffset: index, as: UInt64.self))
    }
}

extension UInt64 {
    /// A hash of this hash and one more word.
    @inline(__always) func mixed(with word: UInt64) -> UInt64 {
        let product = (self ^ word).multipliedFullWidth(by: 0x9e37_79b9_7f4a_7c15)
        return product.high ^ product.low
    }
}
