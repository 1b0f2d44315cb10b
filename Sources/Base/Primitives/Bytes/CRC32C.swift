/// CRC-32C (Castagnoli), the checksum of a record batch.
///
/// Runs on the processor's instructions where it has them, else on tables; both give the same sum.
public enum CRC32C {
    private static let hardware = PosixBytes.hasCRC32C

    /// The checksum of `bytes`, or of what came before with sum `previous` followed by `bytes`.
    public static func checksum(_ bytes: UnsafeRawBufferPointer, continuing previous: UInt32 = 0)
        -> UInt32
    {
        if hardware, let base = bytes.baseAddress {
            return unsafe PosixBytes.crc32c(base, count: bytes.count, continuing: previous)
        }
        return unsafe portable(bytes, continuing: previous)
    }

    public static func checksum(_ bytes: Bytes, continuing previous: UInt32 = 0) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe checksum($0, continuing: previous) }
    }

    private static let tables = CRCTables(polynomial: 0x82f6_3b78)

    /// The table form, for processors without the instructions.
    public static func portable(_ bytes: UnsafeRawBufferPointer, continuing previous: UInt32 = 0)
        -> UInt32
    {
        unsafe tables.checksum(bytes, continuing: previous)
    }
}
