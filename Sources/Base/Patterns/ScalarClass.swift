/// A class with a name, as in `[[:alpha:]]`, which in PostgreSQL's patterns has characters outside ASCII too.
enum ScalarClass: String, Sendable {
    case alnum, alpha, blank, cntrl, digit, lower, punct, space, upper, word, xdigit

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        switch self {
        case .digit: ("0"..."9").contains(scalar)
        case .alpha:
            scalar.isASCII ? (scalar.value | 0x20) &- 0x61 < 26 : scalar.properties.isAlphabetic
        case .alnum: Self.alpha.contains(scalar) || Self.digit.contains(scalar)
        case .word: scalar == "_" || Self.alnum.contains(scalar)
        case .blank: scalar == " " || scalar == "\t"
        case .cntrl: scalar.properties.generalCategory == .control
        case .lower: scalar.properties.isLowercase
        case .upper: scalar.properties.isUppercase
        case .punct: ("!"..."~").contains(scalar) && !Self.alnum.contains(scalar)
        case .space: scalar.properties.isWhitespace
        case .xdigit: scalar.properties.isASCIIHexDigit
        }
    }
}

extension Unicode.Scalar {
    /// Itself, unless it is a letter whose other case is one scalar.
    var otherCase: Unicode.Scalar {
        let other =
            properties.isUppercase ? properties.lowercaseMapping : properties.uppercaseMapping
        return other.unicodeScalars.count == 1 ? other.unicodeScalars.first ?? self : self
    }
}

/// The bytes are a string's, and so valid UTF-8.
extension [UInt8] {
    /// The scalar that begins there; nil at the end.
    func scalar(at position: Int) -> Unicode.Scalar? {
        guard position < count else { return nil }
        let first = self[position]
        if first < 0x80 { return Unicode.Scalar(first) }
        let length = (~first).leadingZeroBitCount
        return Unicode.Scalar(
            self[position + 1..<position + length].reduce(UInt32(first & (0x7f >> length))) {
                $0 << 6 | UInt32($1 & 0x3f)
            })
    }

    func scalar(before position: Int) -> Unicode.Scalar? {
        self[..<position].lastIndex { !UTF8.isContinuation($0) }.flatMap(scalar(at:))
    }
}
