internal import ApusPrimitives

struct Token {
    enum Kind { case word, quotedName, string, number, symbol, end }

    let kind: Kind
    /// Without quotes.
    let text: String
    let place: TextPlace
    /// Its Unicode scalars in the text.
    let range: Range<Int>
    /// Whether it follows the token before it without a space.
    let isAttached: Bool
    /// Whether `--` and more text follow the token before it without a space.
    let followsAttachedComment: Bool
    /// A word in upper case, or a symbol. Empty for other tokens.
    let keyword: String

    /// For messages.
    var shown: String {
        let start = String(Substring(text.unicodeScalars.prefix(40)))
        return switch kind {
        case .end: "the end"
        case .string: "'\(start)'"
        case .quotedName: "`\(start)`"
        default: start
        }
    }
}

/// Cuts the text of statements into tokens. It drops spaces and comments.
struct Lexer {
    static let mostBytes = 1 << 20
    private static let pairs: Set = [
        "->", "<>", "!=", "<=", ">=", "||", ":=", "=>", "==", "::", "~*", "!~", "&&", "#>", "?|",
        "?&",
    ]

    private var rest: ArraySlice<Unicode.Scalar>
    private var place = TextPlace()

    /// The last token is the end.
    static func tokens(of text: String) throws(SQLError) -> [Token] {
        guard text.utf8.count <= mostBytes else {
            throw SQLError("the text has more than 1 MiB", at: TextPlace())
        }
        var lexer = Lexer(rest: Array(text.unicodeScalars)[...])
        var tokens: [Token] = []
        repeat { tokens.append(try lexer.next()) } while tokens.last?.kind != .end
        return tokens
    }

    private func peek(_ ahead: Int = 0) -> Unicode.Scalar? {
        ahead < rest.count ? rest[rest.startIndex + ahead] : nil
    }

    @discardableResult private mutating func advance() -> Unicode.Scalar? {
        guard let scalar = rest.popFirst() else { return nil }
        if scalar == "\n" || scalar == "\r" && peek() != "\n" {
            place = TextPlace(line: place.line + 1)
        } else if scalar != "\u{feff}" {
            place.column += 1
        }
        return scalar
    }

    private mutating func take(while belongs: (Unicode.Scalar) -> Bool) -> String {
        var text = String.UnicodeScalarView()
        while let scalar = peek(), belongs(scalar) {
            text.append(scalar)
            advance()
        }
        return String(text)
    }

    private static func isDigit(_ scalar: Unicode.Scalar?) -> Bool {
        scalar.map { $0 >= "0" && $0 <= "9" } ?? false
    }

    private static func isInWord(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "_" || scalar == "@" || scalar.properties.isIDContinue
    }

    private mutating func skipSpace() throws(SQLError) {
        while let scalar = peek() {
            if scalar.properties.isWhitespace || scalar == "\u{feff}" {
                advance()
            } else if scalar == "-", peek(1) == "-" {
                _ = take { $0 != "\n" && $0 != "\r" }
            } else if scalar == "/", peek(1) == "*" {
                let start = place
                advance()
                repeat {
                    guard advance() != nil else {
                        throw SQLError("this comment is not closed; end it with */", at: start)
                    }
                } while peek() != "*" || peek(1) != "/"
                advance()
                advance()
            } else {
                return
            }
        }
    }

    private mutating func next() throws(SQLError) -> Token {
        let before = rest.count
        let hasComment =
            peek() == "-" && peek(1) == "-" && peek(2)?.properties.isWhitespace == false
        try skipSpace()
        let (start, isAttached) = (place, rest.count == before)
        let first = rest.startIndex
        let (kind, text) = try content()
        // Only ASCII makes a keyword: the upper case of some other letters is ASCII.
        let isKeyword = kind == .symbol || kind == .word && text.utf8.allSatisfy { $0 < 0x80 }
        return Token(
            kind: kind, text: text, place: start, range: first..<rest.startIndex,
            isAttached: isAttached,
            followsAttachedComment: hasComment,
            keyword: isKeyword ? text.uppercased() : "")
    }

    private mutating func content() throws(SQLError) -> (Token.Kind, String) {
        guard let first = peek() else { return (.end, "") }
        if Self.isDigit(first) || first == "." && Self.isDigit(peek(1)) { return number() }
        if first == "E" || first == "e", peek(1) == "'" { return (.string, try escaped()) }
        if Self.isInWord(first) { return (.word, take(while: Self.isInWord)) }
        if first == "'" { return (.string, try quoted()) }
        if first == "`" || first == "\"" { return (.quotedName, try quoted()) }
        if "‘’“”„‚".unicodeScalars.contains(first) {
            throw SQLError("\(first) is a typographic quote; use ' for a string", at: place)
        }
        if first == "\\" {
            throw SQLError(
                #"\ is not expected here; for \dt and \d, use SHOW TOPICS and DESCRIBE"#, at: place)
        }
        guard "+-*/%=<>(),;.[]?:~^&|#".unicodeScalars.contains(first) || Self.pairs.contains(pair)
        else {
            throw SQLError("\(String(first).printable) is not expected here", at: place)
        }
        var text = Self.pairs.contains(pair) ? pair : String(first)
        // In `?||`, the question mark is a parameter.
        if text == "?|", peek(2) == "|" { text = "?" }
        if text == "!~" && peek(2) == "*" || ["->", "#>"].contains(text) && peek(2) == ">" {
            text.unicodeScalars.append(peek(2) ?? " ")
        }
        for _ in text.unicodeScalars { advance() }
        return (.symbol, text)
    }

    private var pair: String { String(String.UnicodeScalarView(rest.prefix(2))) }

    /// Digits that run into letters are a word, as in the name of a topic.
    private mutating func number() -> (Token.Kind, String) {
        var text = take(while: Self.isDigit)
        if peek() == "." {
            advance()
            text += "." + take(while: Self.isDigit)
        }
        let sign = peek(1) == "-" || peek(1) == "+" ? 1 : 0
        if peek() == "e" || peek() == "E", Self.isDigit(peek(1 + sign)) {
            for _ in 0...sign { text.unicodeScalars.append(advance() ?? "e") }
            text += take(while: Self.isDigit)
        }
        let letters = take(while: Self.isInWord)
        return (letters.isEmpty ? .number : .word, text + letters)
    }

    /// `E'…'`, in which a backslash begins an escape.
    private mutating func escaped() throws(SQLError) -> String {
        let start = place
        let controls: [Unicode.Scalar: Unicode.Scalar] = [
            "n": "\n", "t": "\t", "r": "\r", "b": "\u{8}", "f": "\u{c}",
        ]
        advance()
        advance()
        var text = String.UnicodeScalarView()
        while let scalar = advance() {
            if scalar == "'", peek() != "'" { return String(text) }
            guard scalar == "'" || scalar == "\\", let follower = advance() else {
                text.append(scalar)
                continue
            }
            guard "01234567xuU".unicodeScalars.contains(follower) else {
                text.append(controls[follower] ?? follower)
                continue
            }
            let count = follower == "U" ? 8 : follower == "u" ? 4 : 0
            let digits = String(String.UnicodeScalarView(rest.prefix(count)))
            guard let named = UInt32(digits, radix: 16).flatMap(Unicode.Scalar.init) else {
                throw .unsupported("this escape", at: place, #"write \u and four digits"#)
            }
            for _ in 0..<count { advance() }
            text.append(named)
        }
        throw SQLError("this ' is not closed; end the text with another", at: start)
    }

    /// A doubled quote stands for itself.
    private mutating func quoted() throws(SQLError) -> String {
        let (start, quote) = (place, advance() ?? "'")
        var text = ""
        while true {
            text += take { $0 != quote }
            guard advance() != nil else {
                throw SQLError("this \(quote) is not closed; end the text with another", at: start)
            }
            guard peek() == quote else { return text }
            text.unicodeScalars.append(advance() ?? quote)
        }
    }
}
