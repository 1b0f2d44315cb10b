internal import CApusAllocations

/// What this thread has asked for in large pieces of memory. A table that is copied shows here, and
/// little else.
enum LargeAllocations {
    /// Bytes in all pieces of at least 32 KiB, from the thread's beginning on.
    static var byteCount: UInt64 { apus_large_allocations() }

    /// Runs `body`, and does not count what it asks for.
    static func uncounted<Result, Failure: Error>(
        _ body: () throws(Failure) -> Result
    ) throws(Failure) -> Result {
        let before = byteCount
        defer { apus_set_large_allocations(before) }
        return try body()
    }
}
