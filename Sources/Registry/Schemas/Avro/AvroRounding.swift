internal import ApusPrimitives

/// What a number loses as a `float` or a `double`, least first.
enum AvroRounding: Comparable {
    case exact, toDouble, toFloat

    /// - Parameter text: the JSON number from which `value` was read.
    init(_ text: String, as value: AvroValue) {
        switch value {
        case .float(let number) where !Self.isExact(Double(number), text): self = .toFloat
        case .double(let number) where !Self.isExact(number, text): self = .toDouble
        default: self = .exact
        }
    }

    /// Whether the binary number equals the decimal one. False if either needs more than 38 digits.
    private static func isExact(_ number: Double, _ text: String) -> Bool {
        // Each binary place after the point takes one decimal place.
        let places = number == 0 ? 0 : max(number.significandWidth - Int(number.exponent), 0)
        let scaled = Double(sign: .plus, exponent: places, significand: number)
        guard places <= 38, var digits = Int128(exactly: scaled) else { return false }
        for _ in 0..<places {
            let (product, overflows) = digits.multipliedReportingOverflow(by: 5)
            if overflows { return false }
            digits = product
        }
        return BigDecimal(json: "\(digits)e-\(places)") == BigDecimal(json: text)
    }
}
