/// An exact number of any length that PostgreSQL allows: an integer, and how many of its digits follow the point.
///
/// `1.0` and `1` are equal, but keep their scales.
/// Bound: converting takes time in the square of the length, so longer numbers are refused.
package struct BigDecimal: Sendable, Comparable, CustomStringConvertible {
    private static let mostDigits = 150_000
    private static let scales = -mostDigits...mostDigits
    /// The scales of a column. They also bound how many digits a short text can stand for.
    package static let fixedScales = -1000...1000

    private(set) var isNegative = false
    /// The values 0 to 9, the most significant first, without leading zeros. Zero has none.
    package private(set) var digits: [UInt8] = []
    /// A negative scale stands for zeros before the point.
    package private(set) var scale = 0

    /// Reads a number such as `-12.50` or `1.5e3`.
    package init?(_ text: some Collection<UInt8>) {
        var rest = text[...]
        isNegative = rest.first == UInt8(ascii: "-")
        if isNegative || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
        var hasPoint = false
        var hasDigit = false
        while let byte = rest.popFirst() {
            if byte &- 0x30 < 10 {
                if byte != 0x30 || !digits.isEmpty { digits.append(byte - 0x30) }
                if hasPoint { scale += 1 }
                hasDigit = true
            } else if byte == UInt8(ascii: "."), !hasPoint {
                hasPoint = true
            } else {
                guard byte | 0x20 == UInt8(ascii: "e"),
                    let exponent = Int32(String(decoding: rest, as: UTF8.self))
                else { return nil }
                scale -= Int(exponent)
                break
            }
        }
        guard hasDigit, digits.count <= Self.mostDigits, Self.scales ~= scale else { return nil }
        if digits.isEmpty { isNegative = false }
    }

    /// Drops the zeros at both ends of the digits. The length and the scale are not bounded.
    init(isNegative: Bool, trimming all: [UInt8], scale: Int) {
        guard let first = all.firstIndex(where: { $0 != 0 }),
            let last = all.lastIndex(where: { $0 != 0 })
        else { return }
        self.isNegative = isNegative
        digits = Array(all[first...last])
        self.scale = scale - (all.count - 1 - last)
    }

    /// - Parameter unscaled: the integer in two's complement, the most significant byte first.
    package init?(unscaled: Bytes, scale: Int) {
        guard (1...Self.mostDigits * 5 / 12).contains(unscaled.count), Self.scales ~= scale else {
            return nil
        }
        self.scale = scale
        isNegative = unscaled[0] >= 0x80
        var bytes = unscaled.array
        if isNegative { Self.negate(&bytes) }
        digits = Self.digits(
            of: Self.convert(bytes, base: 256, width: 3, to: 1_000_000_000), width: 9)
    }

    /// All digits of a finite number.
    package init(finite number: Double) {
        if number == 0 { return }
        isNegative = number < 0
        let width = Double.significandBitCount
        let power = Int(number.exponent) - width
        var limbs = [UInt64(number.significand * Double(1 << width))]
        // Halving is multiplying by 5, with one more digit after the point.
        scale = max(-power, 0)
        let factor: UInt64 = power < 0 ? 5 : 2
        let limbBase: UInt64 = 1_000_000_000_000_000_000
        for _ in 0..<abs(power) {
            var carry: UInt64 = 0
            for index in limbs.indices {
                (carry, limbs[index]) = (limbs[index] * factor + carry).quotientAndRemainder(
                    dividingBy: limbBase)
            }
            if carry > 0 { limbs.append(carry) }
        }
        digits = Self.digits(of: limbs, width: 18)
    }

    /// The integer in two's complement, as short as Java's `BigInteger.toByteArray` has it.
    package var unscaled: Bytes {
        var bytes: [UInt8] = [0]
        for limb in Self.convert(digits, base: 10, width: 9, to: 1 << 32).reversed() {
            for shift in stride(from: 24, through: 0, by: -8) {
                bytes.append(UInt8(truncatingIfNeeded: limb >> UInt64(shift)))
            }
        }
        if isNegative { Self.negate(&bytes) }
        let padding: UInt8 = isNegative ? 0xff : 0
        var first = 0
        while first + 1 < bytes.count, bytes[first] == padding,
            (bytes[first + 1] >= 0x80) == isNegative
        {
            first += 1
        }
        return Bytes(bytes).slice(first..<bytes.count)
    }

    /// The same number with another scale; nil if that would drop digits, or add thousands.
    package func rescaled(to wanted: Int) -> BigDecimal? {
        guard Self.scales ~= wanted else { return nil }
        var result = self
        result.scale = wanted
        if digits.isEmpty { return result }
        if wanted >= scale {
            guard wanted - scale <= Self.fixedScales.count else { return nil }
            result.digits += repeatElement(0, count: wanted - scale)
            return result.digits.count <= Self.mostDigits ? result : nil
        }
        guard digits.suffix(scale - wanted).allSatisfy({ $0 == 0 }) else { return nil }
        result.digits.removeLast(scale - wanted)
        return result
    }

    /// With all digits of its scale, and without an exponent unless that is beyond the bound.
    package var description: String {
        guard Self.scales ~= scale else { return shortText }
        var text =
            repeatElement(0x30, count: max(max(scale, 0) + 1 - digits.count, 0))
            + digits.map { $0 + 0x30 }
        if scale > 0 { text.insert(UInt8(ascii: "."), at: text.count - scale) }
        if scale < 0, !digits.isEmpty { text += repeatElement(0x30, count: -scale) }
        return (isNegative ? "-" : "") + String(decoding: text, as: UTF8.self)
    }

    /// The nearest one, which may be infinite.
    package var double: Double { Double(description) ?? .nan }

    /// nil if it has a fraction, or needs more than 64 bits.
    package var int64: Int64? {
        guard digits.isEmpty || digits.count - scale <= 19 else { return nil }
        return rescaled(to: 0).flatMap { Int64($0.description) }
    }

    /// Without its fraction.
    package var wholePart: BigDecimal {
        guard scale > 0 else { return self }
        var result = self
        result.digits = Array(digits.dropLast(scale))
        result.scale = 0
        result.isNegative = isNegative && !result.digits.isEmpty
        return result
    }

    /// Without zeros at its end.
    var trimmed: BigDecimal {
        digits.last ?? 0 != 0
            ? self : BigDecimal(isNegative: isNegative, trimming: digits, scale: scale)
    }

    package static func == (left: BigDecimal, right: BigDecimal) -> Bool {
        let (left, right) = (left.trimmed, right.trimmed)
        return left.isNegative == right.isNegative && left.scale == right.scale
            && left.digits == right.digits
    }

    package static func < (left: BigDecimal, right: BigDecimal) -> Bool {
        if left.isNegative != right.isNegative { return left.isNegative }
        let (small, large) =
            left.isNegative ? (right.trimmed, left.trimmed) : (left.trimmed, right.trimmed)
        if small.digits.isEmpty || large.digits.isEmpty { return !large.digits.isEmpty }
        let (first, second) = (small.digits.count - small.scale, large.digits.count - large.scale)
        return first == second
            ? small.digits.lexicographicallyPrecedes(large.digits) : first < second
    }

    /// Whether rounding `exact` up or down at some digit gives this number.
    package func isRounded(from exact: BigDecimal) -> Bool {
        let own = trimmed
        let full = exact.trimmed
        guard full.scale > own.scale, let last = own.digits.last else { return own == full }
        let kept = full.digits.dropLast(full.scale - own.scale)
        let lower = (Array(own.digits.dropLast()) + [last - 1]).drop { $0 == 0 }
        return own.isNegative == full.isNegative
            && (kept.elementsEqual(own.digits) || kept.elementsEqual(lower))
    }

    /// - Parameter limbs: of `width` digits each, the least significant first.
    private static func digits(of limbs: [UInt64], width: Int) -> [UInt8] {
        var digits: [UInt8] = []
        for var limb in limbs {
            for _ in 0..<width {
                digits.append(UInt8(limb % 10))
                limb /= 10
            }
        }
        while digits.last == 0 { digits.removeLast() }
        digits.reverse()
        return digits
    }

    private static func negate(_ bytes: inout [UInt8]) {
        var carries = true
        for index in bytes.indices.reversed() {
            (bytes[index], carries) = (~bytes[index]).addingReportingOverflow(carries ? 1 : 0)
        }
    }

    /// Returns limbs, the least significant first. It takes `width` digits at a time.
    @inline(__always) private static func convert(
        _ digits: [UInt8], base: UInt64, width: Int, to limbBase: UInt64
    ) -> [UInt64] {
        var limbs: [UInt64] = []
        for start in stride(from: 0, to: digits.count, by: width) {
            var carry: UInt64 = 0
            var factor: UInt64 = 1
            for digit in digits[start..<min(start + width, digits.count)] {
                carry = carry * base + UInt64(digit)
                factor *= base
            }
            for index in limbs.indices {
                (carry, limbs[index]) = (limbs[index] * factor + carry).quotientAndRemainder(
                    dividingBy: limbBase)
            }
            if carry > 0 { limbs.append(carry) }
        }
        return limbs
    }
}
