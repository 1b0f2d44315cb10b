/// Reads the text of a regular expression, by recursive descent.
struct RegularParser {
    private static let mostDepth = 20
    private static let mostGroups = 32
    /// The highest count in `{n,m}`.
    private static let mostRepeats = 255

    private var rest: ArraySlice<Unicode.Scalar>
    private var ignoresCase = false
    /// Whether `.` stops at a line's end, and `^` and `$` match there.
    private var isByLine = false
    private var depth = 0
    private(set) var groupCount = 0

    /// - Parameter flags: any of `i`, `c`, `n`, `m` and `s`.
    init(_ pattern: String, flags: String) throws(Failure) {
        rest = Array(pattern.unicodeScalars)[...]
        try set(flags.unicodeScalars)
        guard rest.starts(with: ["(", "?"]),
            case let letters = rest.dropFirst(2).prefix(while: ScalarClass.alpha.contains),
            !letters.isEmpty, rest.dropFirst(2 + letters.count).first == ")"
        else { return }
        try set(letters)
        rest.removeFirst(letters.count + 3)
    }

    private mutating func set(_ flags: some Sequence<Unicode.Scalar>) throws(Failure) {
        for flag in flags {
            switch flag {
            case "i", "c": ignoresCase = flag == "i"
            case "n", "m", "s": isByLine = flag != "s"
            default: throw Self.mistake("the flag \(flag), which is not supported here")
            }
        }
    }

    mutating func parse() throws(Failure) -> RegularSyntax {
        let syntax = try alternatives()
        guard rest.isEmpty else { throw Self.mistake("a ) without a (") }
        return syntax
    }

    static func mistake(_ what: String) -> Failure { Failure("the regular expression has \(what)") }

    private mutating func take(_ scalar: Unicode.Scalar) -> Bool {
        guard rest.first == scalar else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func alternatives() throws(Failure) -> RegularSyntax {
        var choices: [RegularSyntax] = []
        repeat {
            var parts: [RegularSyntax] = []
            while let next = rest.first, next != "|", next != ")" {
                rest.removeFirst()
                parts.append(try repeated(atom(next)))
            }
            choices.append(.sequence(parts))
        } while take("|")
        return choices.count == 1 ? choices[0] : .alternatives(choices)
    }

    private mutating func repeated(_ atom: RegularSyntax) throws(Failure) -> RegularSyntax {
        var least = 0
        var most: Int?
        if take("+") {
            least = 1
        } else if take("?") {
            most = 1
        } else if rest.dropFirst().first.map(ScalarClass.digit.contains) == true, take("{") {
            least = count() ?? 0
            most = take(",") ? count() : least
            guard take("}"), least <= most ?? least, most ?? least <= Self.mostRepeats else {
                throw Self.mistake("a {…} without counts in order from 0 to \(Self.mostRepeats)")
            }
        } else if !take("*") {
            return atom
        }
        return .repetition(atom, least: least, most: most, isLazy: take("?"))
    }

    private mutating func count() -> Int? {
        let digits = rest.prefix(4).prefix(while: ScalarClass.digit.contains)
        rest.removeFirst(digits.count)
        return Int(String(String.UnicodeScalarView(digits)))
    }

    private mutating func atom(_ first: Unicode.Scalar) throws(Failure) -> RegularSyntax {
        switch first {
        case "*", "+", "?": throw Self.mistake("a \(first) with nothing to repeat")
        case ".": return .scalar(ScalarSet(ranges: isByLine ? ["\n"..."\n"] : [], isInverted: true))
        case "^": return .boundary(isByLine ? .lineStart : .textStart)
        case "$": return .boundary(isByLine ? .lineEnd : .textEnd)
        case "(": return try group()
        case "[": return .scalar(try brackets())
        default: break
        }
        let boundaries: KeyValuePairs<Unicode.Scalar, RegularSyntax.Boundary> = [
            "A": .textStart, "Z": .textEnd, "m": .wordStart, "M": .wordEnd, "y": .wordEdge,
            "Y": .noWordEdge,
        ]
        if first == "\\", let boundary = boundaries.first(where: { $0.key == rest.first }) {
            rest.removeFirst()
            return .boundary(boundary.value)
        }
        var set = ScalarSet(ignoresCase: ignoresCase)
        if let scalar = try member(first, of: &set) { set.ranges = [scalar...scalar] }
        return .scalar(set)
    }

    private mutating func group() throws(Failure) -> RegularSyntax {
        let captures = !take("?")
        guard captures || take(":") else {
            throw Self.mistake("look-around or another (?…), which is not supported")
        }
        if captures { groupCount += 1 }
        let number = groupCount
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.mostDepth, number <= Self.mostGroups else {
            throw Self.mistake(
                "more than \(Self.mostGroups) groups, or \(Self.mostDepth) levels of them")
        }
        let inner = try alternatives()
        guard take(")") else { throw Self.mistake("a ( without a )") }
        return captures ? .group(number, inner) : inner
    }

    private mutating func brackets() throws(Failure) -> ScalarSet {
        var set = ScalarSet(isInverted: take("^"), ignoresCase: ignoresCase)
        repeat {
            guard let first = rest.popFirst() else { throw Self.mistake("a [ without a ]") }
            if first == "[", take(":") {
                set.classes.append((try namedClass(), false))
                continue
            }
            guard let low = try member(first, of: &set) else { continue }
            var high: Unicode.Scalar? = low
            if rest.first == "-", let end = rest.dropFirst().first, end != "]" {
                rest.removeFirst(2)
                high = try member(end, of: &set)
            }
            guard let high, low <= high else { throw Self.mistake("a range that is out of order") }
            set.ranges.append(low...high)
        } while !take("]")
        if set.isInverted, isByLine { set.ranges.append("\n"..."\n") }
        return set
    }

    private mutating func namedClass() throws(Failure) -> ScalarClass {
        let name = rest.prefix(while: ScalarClass.alpha.contains)
        rest.removeFirst(name.count)
        guard let kind = ScalarClass(rawValue: String(String.UnicodeScalarView(name))), take(":"),
            take("]")
        else { throw Self.mistake("an unknown class") }
        return kind
    }

    /// The scalar that begins with `first`. For an escape such as `\d`, it adds the class and returns nil.
    private mutating func member(_ first: Unicode.Scalar, of set: inout ScalarSet) throws(Failure)
        -> Unicode.Scalar?
    {
        guard first == "\\" else { return first }
        guard let letter = rest.popFirst() else { throw Self.mistake("a \\ at its end") }
        switch letter {
        case "d", "D": set.classes.append((.digit, letter == "D"))
        case "s", "S": set.classes.append((.space, letter == "S"))
        case "w", "W": set.classes.append((.word, letter == "W"))
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "b": throw Self.mistake(#"\b; the edge of a word is \y"#)
        case _ where ScalarClass.alnum.contains(letter):
            throw Self.mistake("\\\(letter), which is not supported")
        default: return letter
        }
        return nil
    }
}
