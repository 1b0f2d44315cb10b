/// Numbers as the languages of schemas read and compare them.
extension BigDecimal {
    /// The most digits of a divisor. Ten times a remainder then fits in 128 bits.
    package static let divisorDigits = 36
    /// Exponents beyond this count as this.
    private static let exponentLimit = 1 << 60

    package static let zero = BigDecimal(0)

    /// nil unless the text is a number in JSON's form. Leading zeros are allowed.
    ///
    /// It takes any length and exponent, so do not ask the result for `unscaled`.
    package init?(json text: String) {
        var rest = text.utf8[...]
        func skip(_ choices: String) -> UInt8? {
            rest.first.map(choices.utf8.contains) == true ? rest.popFirst() : nil
        }
        func run() -> [UInt8]? {
            let found = rest.prefix { $0 &- 0x30 < 10 }
            rest = rest[found.endIndex...]
            return found.isEmpty ? nil : found.map { $0 - 0x30 }
        }
        let isNegative = skip("-") != nil
        guard let whole = run(), let fraction = skip(".") == nil ? [] : run() else { return nil }
        var power = 0
        if skip("eE") != nil {
            let sign = skip("+-") == UInt8(ascii: "-") ? -1 : 1
            guard let digits = run() else { return nil }
            power =
                sign
                * digits.reduce(0) {
                    $0 > Self.exponentLimit / 10 ? Self.exponentLimit : $0 * 10 + Int($1)
                }
        }
        guard rest.isEmpty else { return nil }
        self.init(isNegative: isNegative, trimming: whole + fraction, scale: fraction.count - power)
    }

    package init(_ count: Int) {
        self.init(
            isNegative: count < 0, trimming: String(count.magnitude).utf8.map { $0 - 0x30 },
            scale: 0)
    }

    package var isInteger: Bool { trimmed.scale <= 0 }

    /// nil unless it is an integer of at most 30 digits.
    package var integer: Int128? {
        let own = trimmed
        guard own.scale <= 0, own.digits.count - own.scale <= 30 else { return nil }
        let size = (own.digits + repeatElement(0, count: -own.scale)).reduce(Int128(0)) {
            $0 * 10 + Int128($1)
        }
        return isNegative ? -size : size
    }

    /// - Parameter divisor: above 0, with at most `divisorDigits` digits.
    package func isMultiple(of divisor: BigDecimal) -> Bool {
        let (own, divisor) = (trimmed, divisor.trimmed)
        if own.digits.isEmpty { return true }
        guard own.scale <= divisor.scale else { return false }
        let modulus = divisor.digits.reduce(UInt128(0)) { $0 * 10 + UInt128($1) }
        // Further zeros add only twos and fives, of which the modulus has fewer than 128.
        let zeros = repeatElement(UInt8(0), count: min(divisor.scale - own.scale, 128))
        return (own.digits + zeros).reduce(UInt128(0)) { ($0 * 10 + UInt128($1)) % modulus } == 0
    }

    /// The same for equal numbers, and different for others. It has an exponent in place of many zeros.
    package var shortText: String {
        if let integer { return String(integer) }
        let own = trimmed
        if (1...20).contains(own.scale) { return own.description }
        let text = String(decoding: own.digits.map { $0 + 0x30 }, as: UTF8.self)
        return "\(isNegative ? "-" : "")\(text)e\(-own.scale)"
    }
}
