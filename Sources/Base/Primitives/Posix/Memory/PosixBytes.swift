internal import CApusPlatform

/// Operations on memory that the C library or the processor does fastest.
enum PosixBytes {
    /// Below, at or above 0 as the `count` bytes at `left` sort before, with or after those at `right`.
    @inline(__always)
    static func compare(_ left: UnsafeRawPointer, _ right: UnsafeRawPointer, count: Int) -> CInt {
        unsafe apus_compare_bytes(left, right, count)
    }

    /// Whether the processor has the instructions that `crc32c` needs.
    static var hasCRC32C: Bool { apus_crc32c_is_available() != 0 }

    @inline(__always)
    static func crc32c(_ bytes: UnsafeRawPointer, count: Int, continuing previous: UInt32) -> UInt32
    {
        unsafe apus_crc32c_hardware(previous, bytes, count)
    }
}
