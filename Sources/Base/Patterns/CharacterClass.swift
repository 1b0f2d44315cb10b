/// The characters that one step of a pattern takes.
struct CharacterClass: Sendable {
    var ascii: ASCIISet
    var wide = WideSet()

    static let all = CharacterClass(.none).inverted

    init(_ ascii: ASCIISet) { self.ascii = ascii }

    init(_ range: ClosedRange<UInt32>) {
        ascii = ASCIISet(range)
        if range.upperBound >= 128 { wide.ranges = [range] }
    }

    /// A general category such as `L` or `Nd`; nil if there is none of that name.
    init?(category name: String) {
        let short = ["Letter": "L", "Number": "N", "digit": "Nd"][name] ?? name
        let found = WideSet.categoryNames.indices.filter {
            WideSet.categoryNames[$0].key.hasPrefix(short)
        }
        if short.isEmpty || found.isEmpty { return nil }
        self.init(.none)
        wide.categories = found.reduce(0) { $0 | 1 << UInt32($1) }
        for byte in UInt8(0)..<128 where wide.contains(Unicode.Scalar(byte)) {
            ascii = ascii.union(ASCIISet(UInt32(byte)))
        }
    }

    init(_ kind: ScalarClass, isInverted: Bool) {
        let members = ASCIISet.named(kind.rawValue) ?? .none
        ascii = isInverted ? members.inverted : members
        wide.classes = [(kind, isInverted)]
    }

    /// With the other case of each letter, also outside ASCII.
    var foldingAllCases: CharacterClass {
        var result = self
        result.ascii = ascii.foldingCase
        result.wide.foldedASCII = ascii
        return result
    }

    var inverted: CharacterClass {
        var result = self
        result.ascii = ascii.inverted
        if wide.hasOnlyCategories {
            result.wide.categories = ~wide.categories
        } else {
            result.wide.isInverted.toggle()
        }
        return result
    }

    /// - Precondition: neither is an inverted list of ranges. Only a whole class in brackets can be one.
    mutating func add(_ other: CharacterClass) {
        precondition(!wide.isInverted && !other.wide.isInverted, "inverted ranges have no union")
        ascii = ascii.union(other.ascii)
        wide.ranges += other.wide.ranges
        wide.classes += other.wide.classes
        wide.categories |= other.wide.categories
    }
}

/// A set of characters outside ASCII.
struct WideSet: Sendable {
    var ranges: [ClosedRange<UInt32>] = []
    /// A bit for each of `categoryNames`.
    var categories: UInt32 = 0
    var classes: [(kind: ScalarClass, isInverted: Bool)] = []
    /// nil unless case is ignored. Then it has the members in ASCII, which may be another character's other case.
    var foldedASCII: ASCIISet?
    var isInverted = false

    static let categoryNames: KeyValuePairs<String, Unicode.GeneralCategory> = [
        "Lu": .uppercaseLetter, "Ll": .lowercaseLetter, "Lt": .titlecaseLetter,
        "Lm": .modifierLetter, "Lo": .otherLetter, "Mn": .nonspacingMark, "Mc": .spacingMark,
        "Me": .enclosingMark, "Nd": .decimalNumber, "Nl": .letterNumber, "No": .otherNumber,
        "Pc": .connectorPunctuation, "Pd": .dashPunctuation, "Ps": .openPunctuation,
        "Pe": .closePunctuation, "Pi": .initialPunctuation, "Pf": .finalPunctuation,
        "Po": .otherPunctuation, "Sm": .mathSymbol, "Sc": .currencySymbol, "Sk": .modifierSymbol,
        "So": .otherSymbol, "Zs": .spaceSeparator, "Zl": .lineSeparator, "Zp": .paragraphSeparator,
        "Cc": .control, "Cf": .format, "Cs": .surrogate, "Co": .privateUse, "Cn": .unassigned,
    ]

    var hasOnlyCategories: Bool { ranges.isEmpty && classes.isEmpty && foldedASCII == nil }
    var isEmpty: Bool { hasOnlyCategories && categories == 0 }
    /// The steps that a test takes.
    var cost: Int { (4 + ranges.count + 4 * classes.count) * (foldedASCII == nil ? 1 : 8) }

    func contains(_ scalar: Unicode.Scalar) -> Bool {
        if lists(scalar) { return !isInverted }
        guard let foldedASCII else { return isInverted }
        let other = scalar.otherCase
        return (other.isASCII ? foldedASCII.contains(UInt8(other.value)) : lists(other))
            != isInverted
    }

    private func lists(_ scalar: Unicode.Scalar) -> Bool {
        var isListed =
            categories == .max || ranges.contains { $0.contains(scalar.value) }
            || classes.contains { $0.kind.contains(scalar) != $0.isInverted }
        if !isListed, categories != 0 {
            let category = scalar.properties.generalCategory
            let index = Self.categoryNames.firstIndex { $0.value == category } ?? 0
            isListed = categories >> UInt32(index) & 1 == 1
        }
        return isListed
    }
}
