internal import Glibc

/// One piece of memory in a gathered write.
typealias WriteVector = iovec

extension WriteVector {
    /// The bytes of `memory` after the first `skip`. The caller keeps them alive.
    @inline(__always)
    init(_ memory: UnsafeRawBufferPointer, skipping skip: Int) {
        unsafe self.init(
            iov_base: UnsafeMutableRawPointer(
                mutating: memory.baseAddress.map { unsafe $0 + skip }),
            iov_len: memory.count - skip)
    }

    var memory: UnsafeRawBufferPointer {
        unsafe UnsafeRawBufferPointer(start: iov_base, count: iov_len)
    }
}
