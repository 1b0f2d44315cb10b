/// A JSON number, exactly. `1.0`, `1` and `0.1e1` are the same.
///
/// Invariant: `digits` has no zero at either end. Zero has none at all, no sign, and the exponent 0.
struct DecimalNumber: Sendable, Hashable, Comparable, CustomStringConvertible {
    /// The most digits of a divisor. Ten times a remainder then fits in 128 bits.
    static let divisorDigits = 36
    /// Exponents beyond this count as this.
    private static let exponentLimit = 1 << 60

    private var isNegative = false
    private(set) var digits: [UInt8] = []
    /// The power of ten by which the digits are multiplied.
    private var exponent = 0

    static let zero = DecimalNumber(0)

    /// nil unless the text is a number in JSON's form. Leading zeros are allowed.
    init?(_ text: String) {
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
        self.init(isNegative, whole + fraction, exponent: power - fraction.count)
    }

    init(_ count: Int) {
        self.init(count < 0, String(count.magnitude).utf8.map { $0 - 0x30 }, exponent: 0)
    }

    private init(_ isNegative: Bool, _ digits: [UInt8], exponent: Int) {
        guard let first = digits.firstIndex(where: { $0 != 0 }),
            let last = digits.lastIndex(where: { $0 != 0 })
        else { return }
        self.isNegative = isNegative
        self.digits = Array(digits[first...last])
        self.exponent = exponent + (digits.count - 1 - last)
    }

    var isInteger: Bool { exponent >= 0 }

    /// nil unless it is an integer of at most 30 digits.
    var integer: Int128? {
        guard isInteger, digits.count + exponent <= 30 else { return nil }
        let size = (digits + repeatElement(0, count: exponent)).reduce(Int128(0)) {
            $0 * 10 + Int128($1)
        }
        return isNegative ? -size : size
    }

    /// - Parameter divisor: above 0, with at most `divisorDigits` digits.
    func isMultiple(of divisor: DecimalNumber) -> Bool {
        if digits.isEmpty { return true }
        guard exponent >= divisor.exponent else { return false }
        let modulus = divisor.digits.reduce(UInt128(0)) { $0 * 10 + UInt128($1) }
        // Further zeros add only twos and fives, of which the modulus has fewer than 128.
        let zeros = repeatElement(UInt8(0), count: min(exponent - divisor.exponent, 128))
        return (digits + zeros).reduce(UInt128(0)) { ($0 * 10 + UInt128($1)) % modulus } == 0
    }

    static func < (left: DecimalNumber, right: DecimalNumber) -> Bool {
        if left.isNegative != right.isNegative { return left.isNegative }
        let (small, large) = left.isNegative ? (right, left) : (left, right)
        if small.digits.isEmpty || large.digits.isEmpty { return !large.digits.isEmpty }
        let (first, second) = (
            small.digits.count + small.exponent, large.digits.count + large.exponent
        )
        return first == second
            ? small.digits.lexicographicallyPrecedes(large.digits) : first < second
    }

    /// The same for equal numbers, and different for others.
    var description: String {
        if let integer { return String(integer) }
        var text = String(decoding: digits.map { $0 + 0x30 }, as: UTF8.self)
        if (-20..<0).contains(exponent) {
            text = String(repeating: "0", count: max(0, 1 - exponent - digits.count)) + text
            text.insert(".", at: text.index(text.endIndex, offsetBy: exponent))
        } else {
            text += "e\(exponent)"
        }
        return isNegative ? "-\(text)" : text
    }
}
