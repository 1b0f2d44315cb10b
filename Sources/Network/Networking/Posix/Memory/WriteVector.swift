internal import CApusPlatform

/// One piece of memory in a gathered write.
typealias WriteVector = apus_vector

extension WriteVector {
    /// The bytes of `memory` after the first `skip`. The caller keeps them alive.
    @inline(__always)
    init(_ memory: UnsafeRawBufferPointer, skipping skip: Int) {
        unsafe self.init(
            start: memory.baseAddress.map { unsafe $0 + skip }, count: memory.count - skip)
    }

    var memory: UnsafeRawBufferPointer { unsafe UnsafeRawBufferPointer(start: start, count: count) }
}
