internal import ApusPrimitives

// Decimal text becomes a `Float` or a `Double` only here, so that no digit is lost unseen.

extension BinaryFloatingPoint where Self: LosslessStringConvertible {
    /// The number whose shortest text has the value of `text`, such as 0.1 for `0.10`. It is nil if there is none.
    package init?(spelledExactly text: String) {
        guard let nearest = Self(text), nearest.isFinite else { return nil }
        // Every number with so few digits survives, and most texts are the shortest already.
        let isShort =
            text.utf8.count <= Self.significandBitCount * 3 / 10
            && text.utf8.allSatisfy { $0 <= UInt8(ascii: "9") }
        if !isShort, case let shortest = nearest.description, shortest != text {
            guard let given = BigDecimal(text.utf8),
                given == BigDecimal(shortest.utf8)
            else { return nil }
        }
        self = nearest
    }

    /// The number that a program has printed as `text`, with as many digits as it likes: C prints 0.1 as
    /// `0.10000000000000001`. It is nil if the text has digits that no number of this type has.
    package init?(printedAs text: String) {
        if let exact = Self(spelledExactly: text) {
            self = exact
            return
        }
        guard let nearest = Self(text), nearest.isFinite,
            BigDecimal(text.utf8)?.isRounded(from: BigDecimal(finite: Double(nearest)))
                == true
        else { return nil }
        self = nearest
    }
}
