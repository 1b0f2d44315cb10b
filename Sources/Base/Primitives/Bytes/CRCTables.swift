/// A cyclic redundancy check of 32 bits, lowest bit first, by tables: eight bytes a step. For sums
/// that the processor has no instructions for.
public struct CRCTables: Sendable {
    /// `entries[256 * k + b]` is the remainder of byte `b` followed by `k` zero bytes.
    private let entries: [UInt32]

    /// - Parameter polynomial: with its bits in the same order, lowest first.
    public init(polynomial: UInt32) {
        var entries = [UInt32](repeating: 0, count: 8 * 256)
        for byte in 0..<256 {
            var remainder = UInt32(byte)
            for _ in 0..<8 {
                let isOdd = remainder & 1 == 1
                remainder >>= 1
                if isOdd { remainder ^= polynomial }
            }
            entries[byte] = remainder
        }
        for index in 256..<entries.count {
            let before = entries[index - 256]
            entries[index] = before >> 8 ^ entries[Int(before & 0xff)]
        }
        self.entries = entries
    }

    /// The checksum of `bytes`, or of what came before with sum `previous` followed by `bytes`.
    public func checksum(
        _ bytes: UnsafeRawBufferPointer, continuing previous: UInt32 = 0
    ) -> UInt32 {
        unsafe entries.withUnsafeBufferPointer { entries in
            var remainder = ~previous
            var index = 0
            // Every index into the table is a byte plus a multiple of 256 below 2048.
            while index + 8 <= bytes.count {
                let word = unsafe UInt64(
                    littleEndian: bytes.loadUnaligned(fromByteOffset: index, as: UInt64.self))
                let mixed = word ^ UInt64(remainder)
                remainder = 0
                for place in 0..<8 {
                    let byte = Int(truncatingIfNeeded: mixed >> UInt64(8 * place)) & 0xff
                    unsafe remainder ^= entries[(7 - place) * 256 + byte]
                }
                index += 8
            }
            while index < bytes.count {
                let byte = unsafe UInt32(bytes[index])
                unsafe remainder = remainder >> 8 ^ entries[Int((remainder ^ byte) & 0xff)]
                index += 1
            }
            return ~remainder
        }
    }
}
