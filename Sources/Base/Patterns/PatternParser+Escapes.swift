/// What follows a backslash, and between brackets.
extension PatternParser {
    /// After a backslash outside of brackets.
    mutating func escape() throws(TopicPatternError) -> PatternSyntax {
        guard let character = peek else { throw error("nothing after the last '\\'") }
        let assertion: PatternAssertion? =
            switch character {
            case "A": .start
            case "z": .end
            case "b": .wordBoundary
            case "B": .noWordBoundary
            default: nil
            }
        if let assertion {
            position += 1
            return .assertion(assertion)
        }
        if let set = try escapedClass() { return .character(folded(set)) }
        return literal(try escapedCharacter())
    }

    /// `\d`, `\w`, `\s`, `\p{…}` and their opposites.
    private mutating func escapedClass() throws(TopicPatternError) -> CharacterClass? {
        guard let letter = peek else { return nil }
        var set = CharacterClass(.digits)
        switch letter {
        case "d", "D": break
        case "w", "W": set.ascii = .word
        case "s", "S":
            set.ascii = isForText || isForJava ? ASCIISet.space.union(ASCIISet(0x0b)) : .space
            if isForText, let separators = CharacterClass(category: "Z") { set.add(separators) }
        case "p" where isForJava, "P" where isForJava: return try javaProperty()
        case "v" where isForJava: throw error("'\\v' is not supported")
        case "p" where isForText, "P" where isForText:
            let name = String(
                String.UnicodeScalarView(
                    text.dropFirst(position + 2).prefix(20).prefix { $0 != "}" }))
            let (start, found) = (position, CharacterClass(category: name))
            position += 1
            guard let found, skip("{\(name)}") else {
                position = start
                throw error("'\\\(letter)' needs a general category in braces, such as {L}")
            }
            return letter == "p" ? found : found.inverted
        default: return nil
        }
        position += 1
        return letter.properties.isUppercase ? set.inverted : set
    }

    private mutating func escapedCharacter() throws(TopicPatternError) -> Unicode.Scalar {
        guard let character = peek else { throw error("nothing after the last '\\'") }
        let control: UInt8? =
            switch character {
            case "a": 0x07
            case "t": 0x09
            case "n": 0x0a
            case "v": 0x0b
            case "f": 0x0c
            case "r": 0x0d
            default: nil
            }
        if let control {
            position += 1
            return Unicode.Scalar(control)
        }
        if character == "x" { return try hexadecimal() }
        if isForText || isForJava, let character = try textEscape() { return character }
        if character == "0" { return octal() }
        guard character.isASCII, !ASCIISet.word.contains(UInt8(character.value)) else {
            throw error("'\\\(character)' is not supported")
        }
        position += 1
        return character
    }

    /// What RE2 lacks: `\u`, `\cX`, `\_`, and `\b` in brackets.
    private mutating func textEscape() throws(TopicPatternError) -> Unicode.Scalar? {
        if skip("_") { return "_" }
        if skip("b") { return "\u{8}" }
        if skip("c") {
            guard let letter = peek, letter.isASCII, letter.properties.isAlphabetic else {
                throw error("'\\c' needs a letter")
            }
            return Unicode.Scalar(UInt8(take().value % 32))
        }
        guard skip("u") else { return nil }
        var value = try hexadecimalNumber("u", digits: 4)
        if (0xd800..<0xdc00).contains(value), skip("\\u") {
            let low = try hexadecimalNumber("u", digits: 4)
            if (0xdc00..<0xe000).contains(low) {
                value = 0x10000 + (value - 0xd800) << 10 + (low - 0xdc00)
            }
        }
        guard let character = Unicode.Scalar(value) else { throw error("'\\u' names no character") }
        return character
    }

    /// `\x` with two digits, or with any number of them in braces.
    private mutating func hexadecimal() throws(TopicPatternError) -> Unicode.Scalar {
        position += 1
        guard let character = Unicode.Scalar(try hexadecimalNumber("x", digits: 2)) else {
            throw error("'\\x{...}' names no character")
        }
        return character
    }

    private mutating func hexadecimalNumber(_ letter: String, digits: Int) throws(TopicPatternError)
        -> UInt32
    {
        let isBraced = skip("{")
        var value: UInt32 = 0
        var count = 0
        while let digit = peek.flatMap({ UInt32(String($0), radix: 16) }),
            isBraced || count < digits
        {
            // Saturates above every scalar.
            value = min(value * 16 + digit, 0x11_0000)
            count += 1
            position += 1
        }
        guard isBraced ? count > 0 && skip("}") : count == digits else {
            let number = digits == 2 ? "two" : "four"
            throw error("'\\\(letter)' needs \(number) hexadecimal digits, or digits in braces")
        }
        return value
    }

    /// `\0` and up to two more octal digits.
    private mutating func octal() -> Unicode.Scalar {
        var value: UInt8 = 0
        var count = 0
        while let digit = peek, digit.value >= 0x30, digit.value <= 0x37, count < 3 {
            value = value * 8 + UInt8(digit.value - 0x30)
            count += 1
            position += 1
        }
        return Unicode.Scalar(value)
    }

    /// After an opening bracket.
    mutating func characterClass() throws(TopicPatternError) -> CharacterClass {
        let isNegated = skip("^")
        var set = CharacterClass(.none)
        // RE2 takes a first ']' as a character. JavaScript has the empty class.
        var isFirst = !isForText
        while isFirst || peek != "]" {
            guard peek != nil else { throw error("missing ']'") }
            set.add(try classElement())
            isFirst = false
        }
        position += 1
        set = folded(set)
        return isNegated ? set.inverted : set
    }

    /// A named class, an escaped one, a character or a range.
    private mutating func classElement() throws(TopicPatternError) -> CharacterClass {
        if isForJava, peek == "[" || text[position...].starts(with: "&&".unicodeScalars) {
            throw error("a class within a class, or '&&', is not supported")
        }
        if !isForText, skip("[:") { return CharacterClass(try namedClass()) }
        if skip("\\") {
            if let set = try escapedClass() { return set }
            position -= 1
        }
        let first = try classCharacter()
        // A hyphen before the closing bracket stands for itself.
        guard peek == "-", position + 1 < text.count, text[position + 1] != "]" else {
            return CharacterClass(first.value...first.value)
        }
        position += 1
        let last = try classCharacter()
        guard first.value <= last.value else {
            throw error("the range '\(first)-\(last)' is out of order")
        }
        return CharacterClass(first.value...last.value)
    }

    private mutating func classCharacter() throws(TopicPatternError) -> Unicode.Scalar {
        guard peek != nil else { throw error("missing ']'") }
        let character = take()
        return character == "\\" ? try escapedCharacter() : character
    }

    private mutating func namedClass() throws(TopicPatternError) -> ASCIISet {
        let isNegated = skip("^")
        var name = ""
        while let character = peek, character != ":" {
            name.unicodeScalars.append(character)
            position += 1
        }
        guard skip(":]"), let set = ASCIISet.named(name) else {
            throw error("there is no class '[:\(name):]'")
        }
        return isNegated ? set.inverted : set
    }
}
