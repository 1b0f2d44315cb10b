/// Reads the text of a `PostgresPattern`, by recursive descent.
struct PostgresParser {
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
    init(_ pattern: String, flags: String) throws(TopicPatternError) {
        rest = Array(pattern.unicodeScalars)[...]
        try set(flags.unicodeScalars)
        guard rest.starts(with: ["(", "?"]),
            case let letters = rest.dropFirst(2).prefix(while: ScalarClass.alpha.contains),
            !letters.isEmpty, rest.dropFirst(2 + letters.count).first == ")"
        else { return }
        try set(letters)
        rest.removeFirst(letters.count + 3)
    }

    private mutating func set(_ flags: some Sequence<Unicode.Scalar>) throws(TopicPatternError) {
        for flag in flags {
            switch flag {
            case "i", "c": ignoresCase = flag == "i"
            case "n", "m", "s": isByLine = flag != "s"
            default: throw TopicPatternError("the flag \(flag), which is not supported here")
            }
        }
    }

    mutating func parse() throws(TopicPatternError) -> PatternSyntax {
        let syntax = try alternatives()
        guard rest.isEmpty else { throw TopicPatternError("a ) without a (") }
        return syntax
    }

    private mutating func take(_ scalar: Unicode.Scalar) -> Bool {
        guard rest.first == scalar else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func alternatives() throws(TopicPatternError) -> PatternSyntax {
        var choices: [PatternSyntax] = []
        repeat {
            var parts: [PatternSyntax] = []
            while let next = rest.first, next != "|", next != ")" {
                rest.removeFirst()
                parts.append(try repeated(atom(next)))
            }
            choices.append(.sequence(parts))
        } while take("|")
        return choices.count == 1 ? choices[0] : .alternatives(choices)
    }

    private mutating func repeated(_ atom: PatternSyntax) throws(TopicPatternError) -> PatternSyntax
    {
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
                throw TopicPatternError(
                    "a {…} without counts in order from 0 to \(Self.mostRepeats)")
            }
        } else if !take("*") {
            return atom
        }
        return .repetition(atom, minimum: least, maximum: most, isLazy: take("?"))
    }

    private mutating func count() -> Int? {
        let digits = rest.prefix(4).prefix(while: ScalarClass.digit.contains)
        rest.removeFirst(digits.count)
        return Int(String(String.UnicodeScalarView(digits)))
    }

    private mutating func atom(_ first: Unicode.Scalar) throws(TopicPatternError) -> PatternSyntax {
        switch first {
        case "*", "+", "?": throw TopicPatternError("a \(first) with nothing to repeat")
        case ".": return .character(isByLine ? CharacterClass(.newline).inverted : .all)
        case "^": return .assertion(isByLine ? .lineStart : .start)
        case "$": return .assertion(isByLine ? .lineEnd : .end)
        case "(": return try group()
        case "[": return .character(try brackets())
        default: break
        }
        let boundaries: KeyValuePairs<Unicode.Scalar, PatternAssertion> = [
            "A": .start, "Z": .end, "m": .wordStart, "M": .wordEnd, "y": .wordEdge,
            "Y": .noWordEdge,
        ]
        if first == "\\", let boundary = boundaries.first(where: { $0.key == rest.first }) {
            rest.removeFirst()
            return .assertion(boundary.value)
        }
        var set = CharacterClass(.none)
        if let scalar = try member(first, of: &set) {
            set = CharacterClass(scalar.value...scalar.value)
        }
        return .character(ignoresCase ? set.foldingAllCases : set)
    }

    private mutating func group() throws(TopicPatternError) -> PatternSyntax {
        let captures = !take("?")
        guard captures || take(":") else {
            throw TopicPatternError("look-around or another (?…), which is not supported")
        }
        if captures { groupCount += 1 }
        let number = groupCount
        depth += 1
        defer { depth -= 1 }
        guard depth <= Self.mostDepth, number <= Self.mostGroups else {
            throw TopicPatternError(
                "more than \(Self.mostGroups) groups, or \(Self.mostDepth) levels of them")
        }
        let inner = try alternatives()
        guard take(")") else { throw TopicPatternError("a ( without a )") }
        return captures ? .group(inner, number: number) : inner
    }

    private mutating func brackets() throws(TopicPatternError) -> CharacterClass {
        let isInverted = take("^")
        var set = CharacterClass(.none)
        repeat {
            guard let first = rest.popFirst() else { throw TopicPatternError("a [ without a ]") }
            if first == "[", take(":") {
                set.add(CharacterClass(try namedClass(), isInverted: false))
                continue
            }
            guard let low = try member(first, of: &set) else { continue }
            var high: Unicode.Scalar? = low
            if rest.first == "-", let end = rest.dropFirst().first, end != "]" {
                rest.removeFirst(2)
                high = try member(end, of: &set)
            }
            guard let high, low <= high else {
                throw TopicPatternError("a range that is out of order")
            }
            set.add(CharacterClass(low.value...high.value))
        } while !take("]")
        if isInverted, isByLine { set.add(CharacterClass(.newline)) }
        if ignoresCase { set = set.foldingAllCases }
        return isInverted ? set.inverted : set
    }

    private mutating func namedClass() throws(TopicPatternError) -> ScalarClass {
        let name = rest.prefix(while: ScalarClass.alpha.contains)
        rest.removeFirst(name.count)
        guard let kind = ScalarClass(rawValue: String(String.UnicodeScalarView(name))), take(":"),
            take("]")
        else { throw TopicPatternError("an unknown class") }
        return kind
    }

    /// The scalar that begins with `first`. For an escape such as `\d`, it adds the class and returns nil.
    private mutating func member(_ first: Unicode.Scalar, of set: inout CharacterClass)
        throws(TopicPatternError)
        -> Unicode.Scalar?
    {
        guard first == "\\" else { return first }
        guard let letter = rest.popFirst() else { throw TopicPatternError("a \\ at its end") }
        switch letter {
        case "d", "D": set.add(CharacterClass(.digit, isInverted: letter == "D"))
        case "s", "S": set.add(CharacterClass(.space, isInverted: letter == "S"))
        case "w", "W": set.add(CharacterClass(.word, isInverted: letter == "W"))
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "b": throw TopicPatternError(#"\b; the edge of a word is \y"#)
        case _ where ScalarClass.alnum.contains(letter):
            throw TopicPatternError("\\\(letter), which is not supported")
        default: return letter
        }
        return nil
    }
}
