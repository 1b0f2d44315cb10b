/// What a regular expression says. The syntax is PostgreSQL's, without back references and look-around.
indirect enum RegularSyntax {
    case scalar(ScalarSet)
    case boundary(Boundary)
    case sequence([RegularSyntax])
    case alternatives([RegularSyntax])
    /// Groups count from 1.
    case group(Int, RegularSyntax)
    case repetition(RegularSyntax, least: Int, most: Int?, isLazy: Bool)

    /// Something that must hold between two scalars.
    enum Boundary {
        case textStart, textEnd, lineStart, lineEnd, wordStart, wordEnd, wordEdge, noWordEdge

        func holds(in text: [Unicode.Scalar], at place: Int) -> Bool {
            var isAfterWord: Bool { place > 0 && ScalarClass.word.contains(text[place - 1]) }
            var isAtWord: Bool { place < text.count && ScalarClass.word.contains(text[place]) }
            return switch self {
            case .textStart: place == 0
            case .textEnd: place == text.count
            case .lineStart: place == 0 || text[place - 1] == "\n"
            case .lineEnd: place == text.count || text[place] == "\n"
            case .wordStart: !isAfterWord && isAtWord
            case .wordEnd: isAfterWord && !isAtWord
            case .wordEdge: isAfterWord != isAtWord
            case .noWordEdge: isAfterWord == isAtWord
            }
        }
    }

    /// Whether the shortest match is wanted. The first quantifier decides, and alternatives want the longest.
    var prefersShortest: Bool? {
        switch self {
        case .scalar, .boundary: return nil
        case .alternatives: return false
        case .group(_, let inner): return inner.prefersShortest
        case .repetition(let inner, let least, let most, let isLazy):
            return least == most ? inner.prefersShortest : isLazy
        case .sequence(let parts):
            for part in parts { if let preference = part.prefersShortest { return preference } }
            return nil
        }
    }
}

/// A class with a name, as in `[[:alpha:]]`.
enum ScalarClass: String {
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

/// The scalars that one step of a pattern takes.
struct ScalarSet {
    var ranges: [ClosedRange<Unicode.Scalar>] = []
    var classes: [(kind: ScalarClass, isInverted: Bool)] = []
    var isInverted = false
    var ignoresCase = false

    /// The steps that a test takes.
    var cost: Int { (1 + ranges.count + 4 * classes.count) * (ignoresCase ? 8 : 1) }

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        (lists(scalar) || ignoresCase && lists(Self.otherCase(of: scalar))) != isInverted
    }

    private func lists(_ scalar: Unicode.Scalar) -> Bool {
        ranges.contains { $0.contains(scalar) }
            || classes.contains { $0.kind.contains(scalar) != $0.isInverted }
    }

    private static func otherCase(of scalar: Unicode.Scalar) -> Unicode.Scalar {
        if scalar.isASCII {
            return ScalarClass.alpha.contains(scalar)
                ? Unicode.Scalar(UInt8(scalar.value) ^ 0x20) : scalar
        }
        let properties = scalar.properties
        let other =
            properties.isUppercase ? properties.lowercaseMapping : properties.uppercaseMapping
        return other.unicodeScalars.count == 1 ? other.unicodeScalars.first ?? scalar : scalar
    }
}
