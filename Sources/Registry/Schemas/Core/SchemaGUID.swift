internal import ApusPrimitives

/// The 16 bytes that name a schema in every registry. Its text is that of a UUID, with dashes.
package struct SchemaGUID: Sendable, Hashable, CustomStringConvertible {
    package let value: UInt128

    package init(_ value: UInt128) { self.value = value }

    /// nil unless there are 16 bytes.
    package init?(bytes: some Collection<UInt8>) {
        guard bytes.count == 16 else { return nil }
        value = bytes.reduce(0) { $0 << 8 | UInt128($1) }
    }

    /// Reads 32 hexadecimal digits, with or without dashes.
    package init?(text: String) {
        let digits = String(decoding: text.utf8.filter { $0 != UInt8(ascii: "-") }, as: UTF8.self)
        guard digits.utf8.count == 32, digits.first != "+", let value = UInt128(digits, radix: 16)
        else { return nil }
        self.value = value
    }

    package var bytes: [UInt8] {
        (0..<16).map { UInt8(truncatingIfNeeded: value >> (120 - 8 * $0)) }
    }

    package var description: String {
        UUID128(high: UInt64(value >> 64), low: UInt64(truncatingIfNeeded: value)).hexText
    }
}
