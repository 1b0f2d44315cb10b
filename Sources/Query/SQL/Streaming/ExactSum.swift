internal import ApusPrimitives

/// A sum that neither rounds nor overflows, so that subtracting a term leaves no trace of it. This layout is stored.
///
/// Terms are added up as whole numbers of their unit. The sum depends only on which terms it has, and not on their order.
struct ExactSum {
    /// A whole number in base 2^32, by the positions of its digits. Digits have signs, and none is zero.
    private typealias Digits = [Int: Int32]

    /// Exact numbers have their scale as their unit, and these are the others.
    private enum Unit {
        /// The least positive double, which is 2^-1074.
        static let double = -1
        static let notANumber = -2
        static let infinity = -3
        static let negativeInfinity = -4
    }

    /// No sum of doubles gets as far as this position.
    private static let positionLimit = 128

    /// By their units. None is zero.
    private var parts: [Int: Digits] = [:]

    /// - Parameter sign: 1 to add the number, and -1 to subtract it.
    mutating func add(_ number: SQLValue, sign: Int128) {
        switch number {
        case .integer(let whole): add(sign * Int128(whole), at: 0, of: 0)
        case .decimal(let exact): add(sign * exact.unscaled, at: 0, of: exact.scale)
        case .double(let real) where real.isNaN: add(sign, at: 0, of: Unit.notANumber)
        case .double(let real) where real.isInfinite:
            add(sign, at: 0, of: real > 0 ? Unit.infinity : Unit.negativeInfinity)
        case .double(let real):
            let shift = max(Int(real.exponentBitPattern) - 1, 0)
            let bits = Int128(real.significandBitPattern | (real.isNormal ? 1 << 52 : 0))
            add((real < 0 ? -sign : sign) * (bits << (shift % 32)), at: shift / 32, of: Unit.double)
        default: break
        }
    }

    private mutating func add(_ amount: Int128, at first: Int, of unit: Int) {
        var digits = parts.removeValue(forKey: unit) ?? [:]
        var carry = amount
        var position = first
        while carry != 0 {
            carry += Int128(digits[position] ?? 0)
            let digit = Int32(truncatingIfNeeded: carry)
            digits[position] = digit == 0 ? nil : digit
            carry = (carry - Int128(digit)) >> 32
            position += 1
        }
        if !digits.isEmpty { parts[unit] = digits }
    }

    /// Throws if it has more digits than a decimal.
    func value() throws(Failure) -> SQLValue {
        var total = SQLValue.integer(0)
        for (unit, digits) in parts.sorted(by: { $0.key < $1.key }) {
            let part: SQLValue =
                switch unit {
                case Unit.double: .double(Self.nearestDouble(digits))
                case Unit.notANumber: .double(.nan)
                case Unit.infinity: .double(.infinity)
                case Unit.negativeInfinity: .double(-.infinity)
                default: try Self.exactNumber(digits, scale: unit)
                }
            if case .double(let real) = total {
                total = .double(real + (part.double ?? 0))
            } else {
                total = total.integer == 0 ? part : try Expression.Arithmetic.add.apply(total, part)
            }
        }
        return total
    }

    private static func exactNumber(_ digits: Digits, scale: Int) throws(Failure) -> SQLValue {
        let unscaled = digits.reduce(Int128(0)) { $0 &+ Int128($1.value) << (32 * $1.key) }
        guard digits.keys.allSatisfy({ $0 < 4 }),
            let number = SQLDecimal(unscaled: unscaled, scale: scale)
        else { throw Failure("the sum has more than \(SQLDecimal.mostDigits) digits") }
        if scale == 0, let whole = Int64(exactly: unscaled) { return .integer(whole) }
        return .decimal(number)
    }

    private static func nearestDouble(_ digits: Digits) -> Double {
        let lowest = (digits.keys.max() ?? 0) - 2
        let head = (0..<3).reduce(Int128(0)) { $0 + Int128(digits[lowest + $1] ?? 0) << (32 * $1) }
        // The digits below those three can only break a tie, so their sign is enough.
        let next = digits.filter { $0.key < lowest }.max { $0.key < $1.key }?.value ?? 0
        return Double(
            sign: head < 0 ? .minus : .plus, exponent: 32 * lowest - 1074 - 1,
            significand: Double((2 * head + Int128(next.signum())).magnitude))
    }

    func write(to writer: inout ByteWriter) {
        writer.writeVarlong(Int64(parts.values.reduce(0) { $0 + $1.count }))
        for (unit, digits) in parts.sorted(by: { $0.key < $1.key }) {
            for (position, digit) in digits.sorted(by: { $0.key < $1.key }) {
                for number in [unit, position, Int(digit)] { writer.writeVarlong(Int64(number)) }
            }
        }
    }
}

extension ExactSum {
    init(from reader: inout ByteReader) throws(DecodeError) {
        for _ in 0..<(try PackedValues.count(from: &reader)) {
            let unit = Int(try reader.readVarlong())
            let position = Int(try reader.readVarlong())
            guard let digit = Int32(exactly: try reader.readVarlong()),
                (0..<Self.positionLimit).contains(position)
            else { throw PackedValues.damage }
            parts[unit, default: [:]][position] = digit
        }
    }
}
