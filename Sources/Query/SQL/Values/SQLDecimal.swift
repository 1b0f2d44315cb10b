/// An exact number with up to 38 digits. `1.5` and `1.50` differ here, but not as an `SQLValue`.
public struct SQLDecimal: Sendable, Hashable, CustomStringConvertible {
    static let mostDigits = 38
    private static let powers: [Int128] = (0...mostDigits).map { count in
        (0..<count).reduce(1) { power, _ in power * 10 }
    }

    enum Rounding {
        /// Halves away from zero, as a cast and a division do it.
        case nearest
        /// Halves towards positive infinity, as ksqlDB's `ROUND` does it.
        case halvesUp
        case down, up, towardZero
    }

    /// The digits, without the decimal point.
    public let unscaled: Int128
    /// How many of the digits follow the decimal point.
    public let scale: Int

    /// nil if it has more than 38 digits, or the scale is not between 0 and 38.
    public init?(unscaled: Int128, scale: Int) {
        guard (0...Self.mostDigits).contains(scale),
            unscaled.magnitude < Self.powers[Self.mostDigits].magnitude
        else { return nil }
        (self.unscaled, self.scale) = (unscaled, scale)
    }

    init(_ number: Int64) { (unscaled, scale) = (Int128(number), 0) }

    /// Reads a number such as `-12.50` or `1.5e3`. nil for other text, or if it has too many digits.
    public init?(_ text: some StringProtocol) {
        let halves = text.utf8.split(omittingEmptySubsequences: false) { $0 | 0x20 == 0x65 }
        let parts = halves[0].split(separator: 0x2e, omittingEmptySubsequences: false)
        let fraction = parts.count == 2 ? Array(parts[1]) : []
        guard halves.count <= 2, parts.count <= 2, fraction.allSatisfy({ $0 &- 0x30 < 10 }),
            let exponent = halves.count == 1
                ? 0 : Int16(String(decoding: halves[1], as: UTF8.self)),
            let digits = Int128(String(decoding: Array(parts[0]) + fraction, as: UTF8.self))
        else { return nil }
        let scale = fraction.count - Int(exponent)
        guard let unscaled = scale >= 0 ? digits : Self.shifted(digits, by: -scale) else {
            return nil
        }
        self.init(unscaled: unscaled, scale: max(scale, 0))
    }

    /// The binary value of a double, rounded to so many significant digits. nil if its whole part has more.
    init?(_ number: Double, digits: Int) {
        guard abs(number) < 1e38 else { return nil }
        let whole = Int128(abs(number))
        let fraction = UInt128((abs(number) - Double(whole)) * 0x1p128)
        let zeros = Self.powers.dropFirst().prefix { abs(number) * Double($0) < 1 }.count
        let places = min(digits + zeros - Self.powers.prefix { $0 <= whole }.count, Self.mostDigits)
        guard places >= 0 else { return nil }
        let (kept, rest) = fraction.multipliedFullWidth(by: Self.powers[places].magnitude)
        let magnitude = whole * Self.powers[places] + Int128(kept + rest >> 127)
        self.init(unscaled: number < 0 ? -magnitude : magnitude, scale: places)
    }

    /// With all digits of its scale, such as `12.50`.
    public var description: String {
        let digits = String(unscaled.magnitude)
        let padded = String(repeating: "0", count: max(scale + 1 - digits.utf8.count, 0)) + digits
        let fraction = scale == 0 ? "" : ".\(padded.suffix(scale))"
        return "\(unscaled < 0 ? "-" : "")\(padded.dropLast(scale))\(fraction)"
    }

    /// The nearest double.
    public var double: Double {
        // Both are exact, so the quotient is rounded once.
        if unscaled.magnitude < 1 << 53, scale <= 22 {
            return Double(Int64(unscaled)) / Double(Self.powers[scale])
        }
        return Double(description) ?? .nan
    }

    /// nil if it has a fraction or is too large.
    var integer: Int64? {
        let (whole, rest) = unscaled.quotientAndRemainder(dividingBy: Self.powers[scale])
        return rest == 0 ? Int64(exactly: whole) : nil
    }

    var isZero: Bool { unscaled == 0 }
    var negated: SQLDecimal { SQLDecimal(unscaled: -unscaled, scale: scale) ?? self }

    func hasAtMost(digits: Int) -> Bool { unscaled.magnitude < Self.powers[digits].magnitude }

    private static func shifted(_ number: Int128, by digits: Int) -> Int128? {
        guard digits <= mostDigits else { return number == 0 ? 0 : nil }
        let (product, overflow) = number.multipliedReportingOverflow(by: powers[digits])
        return overflow ? nil : product
    }

    // MARK: Arithmetic. Each result is nil if it has too many digits.

    /// The same number with `places` digits after the point. With fewer than none, it is rounded to tens or more.
    func rounded(to places: Int, _ rule: Rounding) -> SQLDecimal? {
        if places >= scale {
            return Self.shifted(unscaled, by: places - scale).flatMap {
                SQLDecimal(unscaled: $0, scale: places)
            }
        }
        guard scale - places <= Self.mostDigits else { return SQLDecimal(0) }
        let kept = Self.quotient(unscaled, Self.powers[scale - places], rule)
        return Self.shifted(kept, by: max(-places, 0)).flatMap {
            SQLDecimal(unscaled: $0, scale: max(places, 0))
        }
    }

    private static func quotient(_ dividend: Int128, _ divisor: Int128, _ rule: Rounding) -> Int128
    {
        let (quotient, rest) = dividend.quotientAndRemainder(dividingBy: divisor)
        if rest == 0 { return quotient }
        let isPositive = (dividend < 0) == (divisor < 0)
        let (below, above) = (rest.magnitude, divisor.magnitude - rest.magnitude)
        let movesAway =
            switch rule {
            case .nearest: below >= above
            case .halvesUp: isPositive ? below >= above : below > above
            case .down: !isPositive
            case .up: isPositive
            case .towardZero: false
            }
        return movesAway ? quotient + (isPositive ? 1 : -1) : quotient
    }

    /// Both numbers' digits at the larger scale.
    private func aligned(with other: SQLDecimal) -> (Int128, Int128, scale: Int)? {
        let common = max(scale, other.scale)
        guard let left = Self.shifted(unscaled, by: common - scale),
            let right = Self.shifted(other.unscaled, by: common - other.scale)
        else { return nil }
        return (left, right, common)
    }

    func adding(_ other: SQLDecimal) -> SQLDecimal? {
        guard let (left, right, scale) = aligned(with: other) else { return nil }
        let (sum, overflow) = left.addingReportingOverflow(right)
        return overflow ? nil : SQLDecimal(unscaled: sum, scale: scale)
    }

    func multiplied(by other: SQLDecimal) -> SQLDecimal? {
        let (product, overflow) = unscaled.multipliedReportingOverflow(by: other.unscaled)
        return overflow ? nil : SQLDecimal(unscaled: product, scale: scale + other.scale)
    }

    /// The divisor is not zero. Halves are rounded away from zero.
    ///
    /// - Parameter places: of the quotient, which has at least this scale. nil for six, or as many as either number has.
    func divided(by other: SQLDecimal, places: Int? = nil) -> SQLDecimal? {
        let (places, divisor) = (
            max(places ?? max(6, other.scale), scale), other.unscaled.magnitude
        )
        var (quotient, rest) = unscaled.magnitude.quotientAndRemainder(dividingBy: divisor)
        // Digit by digit, so it overflows only if the quotient does.
        for _ in scale..<places + other.scale {
            guard quotient < Self.powers[Self.mostDigits - 1].magnitude else { return nil }
            let next = divisor.dividingFullWidth(rest.multipliedFullWidth(by: 10))
            (quotient, rest) = (quotient * 10 + next.quotient, next.remainder)
        }
        if rest >= divisor - rest { quotient += 1 }
        return SQLDecimal(
            unscaled: Int128(quotient) * unscaled.signum() * other.unscaled.signum(), scale: places)
    }

    /// The divisor is not zero.
    func remainder(dividingBy other: SQLDecimal) -> SQLDecimal? {
        aligned(with: other).flatMap { SQLDecimal(unscaled: $0 % $1, scale: $2) }
    }

    /// Below, at or above 0.
    func compared(with other: SQLDecimal) -> Int {
        if let (left, right, _) = aligned(with: other) {
            return left < right ? -1 : left == right ? 0 : 1
        }
        // The one with the smaller scale has overflowed, so it is the larger in magnitude.
        return Int(scale < other.scale ? unscaled.signum() : -other.unscaled.signum())
    }
}
