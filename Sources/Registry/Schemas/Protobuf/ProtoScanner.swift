internal import ApusPrimitives

/// Splits `.proto` text into tokens, and reads the small things: names, numbers, values, options.
struct ProtoScanner {
    private enum Token: Equatable {
        case identifier(String)
        case number(String)
        case text([UInt8])
        case symbol(UInt8)
        case end
    }

    private let bytes: [UInt8]
    private var position = 0
    /// The next token, and where it begins.
    private var token = Token.end
    private var start = 0
    /// Tokens so far.
    private(set) var count = 0

    init(_ bytes: [UInt8]) throws(SchemaError) {
        self.bytes = bytes
        try advance()
    }

    var isAtEnd: Bool { token == .end }

    /// The next token, if it is an identifier.
    var word: String? { if case .identifier(let word) = token { word } else { nil } }

    var isAtText: Bool { if case .text = token { true } else { false } }

    func isAt(_ symbol: Unicode.Scalar) -> Bool { token == .symbol(UInt8(ascii: symbol)) }

    mutating func skip(_ symbol: Unicode.Scalar) throws(SchemaError) -> Bool {
        guard isAt(symbol) else { return false }
        try advance()
        return true
    }

    mutating func skip(word expected: String) throws(SchemaError) -> Bool {
        guard word == expected else { return false }
        try advance()
        return true
    }

    mutating func expect(_ symbol: Unicode.Scalar) throws(SchemaError) {
        guard try skip(symbol) else { throw expected("'\(symbol)'") }
    }

    /// Whether another declaration follows before the closing brace, which it passes over.
    mutating func continuesBlock() throws(SchemaError) -> Bool {
        while try skip(";") {}
        if isAtEnd { throw expected("'}'") }
        return try !skip("}")
    }

    func expected(_ what: String) -> SchemaError {
        let found = String(decoding: bytes[start..<position].prefix(40), as: UTF8.self).printable
        return error("expected \(what), found \(isAtEnd ? "the end" : "'\(found)'")")
    }

    func error(_ reason: String) -> SchemaError {
        let lines = bytes[..<start].split(separator: 0x0a, omittingEmptySubsequences: false)
        let column = (lines.last?.count { $0 & 0xc0 != 0x80 } ?? 0) + 1
        return SchemaError(.invalidSchema, "line \(lines.count), column \(column): \(reason)")
    }

    // MARK: Names and literals

    mutating func identifier(_ what: String = "a name") throws(SchemaError) -> String {
        guard let word else { throw expected(what) }
        try advance()
        return word
    }

    /// Identifiers with dots between them, and perhaps one in front.
    mutating func dottedName(_ what: String = "a type") throws(SchemaError) -> String {
        var name = try skip(".") ? "." : ""
        name += try identifier(what)
        while try skip(".") { name += try "." + identifier() }
        return name
    }

    mutating func int32() throws(SchemaError) -> Int32 {
        let sign = try skip("-") ? "-" : ""
        guard case .number(let digits) = token, let value = ProtobufScalar.integer(sign + digits),
            let number = Int32(exactly: value)
        else { throw expected("an integer of 32 bits") }
        try advance()
        return number
    }

    mutating func string() throws(SchemaError) -> String {
        guard isAtText else { throw expected("a string") }
        guard case .text(let content) = try value(), let text = Bytes(content).text else {
            throw error("the string before this is not UTF-8")
        }
        return text
    }

    /// `name = value`
    mutating func option() throws(SchemaError) -> ProtoOption {
        var path: [String] = []
        repeat {
            if try skip("(") {
                path.append("(\(try dottedName("an option's name")))")
                try expect(")")
            } else {
                path.append(try identifier("an option's name"))
            }
        } while try skip(".")
        try expect("=")
        return ProtoOption(path: path, value: try valueOrList(depth: path.count))
    }

    /// - Parameter depth: the messages around it.
    mutating func value(depth: Int = 0) throws(SchemaError) -> ProtoValue {
        if isAt("{") || isAt("<") { return try message(depth: depth + 1) }
        if isAtText {
            var content: [UInt8] = []
            while case .text(let piece) = token {
                content += piece
                try advance()
            }
            return .text(content)
        }
        let sign = try skip("-") ? "-" : ""
        if sign.isEmpty { _ = try skip("+") }
        switch token {
        case .identifier(let word), .number(let word):
            try advance()
            return .word(sign + word)
        default: throw expected("a value")
        }
    }

    private mutating func valueOrList(depth: Int) throws(SchemaError) -> ProtoValue {
        guard depth <= ProtoFile.depthLimit else {
            throw error("an option is nested more than \(ProtoFile.depthLimit) levels deep")
        }
        guard try skip("[") else { return try value(depth: depth) }
        var elements: [ProtoValue] = []
        while try !skip("]") {
            elements.append(try value(depth: depth))
            if !isAt("]") { try expect(",") }
        }
        return .list(elements)
    }

    private mutating func message(depth: Int) throws(SchemaError) -> ProtoValue {
        let closing: Unicode.Scalar = isAt("{") ? "}" : ">"
        try advance()
        var members: [ProtoOption] = []
        while try !skip(closing) {
            let name = try memberName()
            _ = try skip(":")
            members.append(ProtoOption(path: [name], value: try valueOrList(depth: depth)))
            if try !skip(",") { _ = try skip(";") }
        }
        return .message(members)
    }

    private mutating func memberName() throws(SchemaError) -> String {
        guard try skip("[") else { return try identifier("a field's name") }
        var name = try dottedName()
        while try skip("/") { name += try "/" + dottedName() }
        try expect("]")
        return "[\(name)]"
    }

    // MARK: Tokens

    private var next: UInt8? { position < bytes.count ? bytes[position] : nil }

    private static func isDigit(_ byte: UInt8?) -> Bool { byte.map { $0 &- 0x30 < 10 } ?? false }

    private static func isLetter(_ byte: UInt8) -> Bool {
        (byte | 0x20) &- 0x61 < 26 || byte == 0x5f
    }

    static func isIdentifier(_ text: some StringProtocol) -> Bool {
        text.utf8.first.map(isLetter) == true
            && text.utf8.allSatisfy { isLetter($0) || isDigit($0) }
    }

    private mutating func advance() throws(SchemaError) {
        try skipLayout()
        count += 1
        guard let first = next else {
            token = .end
            return
        }
        position += 1
        if first == UInt8(ascii: "\"") || first == UInt8(ascii: "'") {
            token = .text(try quoted(until: first))
        } else if Self.isLetter(first) {
            while let byte = next, Self.isLetter(byte) || Self.isDigit(byte) { position += 1 }
            token = .identifier(String(decoding: bytes[start..<position], as: UTF8.self))
        } else if Self.isDigit(first) || first == UInt8(ascii: ".") && Self.isDigit(next) {
            skipNumber()
            token = .number(String(decoding: bytes[start..<position], as: UTF8.self))
        } else {
            while let byte = next, byte & 0xc0 == 0x80 { position += 1 }
            token = .symbol(first)
        }
    }

    private mutating func skipNumber() {
        while let byte = next {
            let isSign = byte == UInt8(ascii: "+") || byte == UInt8(ascii: "-")
            let isInExponent = isSign && bytes[position - 1] | 0x20 == UInt8(ascii: "e")
            guard Self.isLetter(byte) || Self.isDigit(byte) || byte == 0x2e || isInExponent else {
                return
            }
            position += 1
        }
    }

    /// Passes over blanks and comments, and sets `start`.
    private mutating func skipLayout() throws(SchemaError) {
        let (slash, star) = (UInt8(ascii: "/"), UInt8(ascii: "*"))
        while true {
            while let byte = next, byte == 0x20 || byte &- 9 < 5 { position += 1 }
            start = position
            guard next == slash, position + 1 < bytes.count else { return }
            if bytes[position + 1] == slash {
                while let byte = next, byte != 0x0a { position += 1 }
            } else if bytes[position + 1] == star {
                position += 3
                while position < bytes.count,
                    bytes[position - 1] != star || bytes[position] != slash
                {
                    position += 1
                }
                guard position < bytes.count else { throw error("a comment does not end") }
                position += 1
            } else {
                return
            }
        }
    }

    private mutating func quoted(until quote: UInt8) throws(SchemaError) -> [UInt8] {
        var content: [UInt8] = []
        while let byte = next, byte != 0x0a {
            position += 1
            if byte == quote { return content }
            if byte == UInt8(ascii: "\\") { content += try escape() } else { content.append(byte) }
        }
        throw error("a string does not end on its line")
    }

    private mutating func escape() throws(SchemaError) -> [UInt8] {
        if let octal = digits(1...3, radix: 8) { return [UInt8(truncatingIfNeeded: octal)] }
        guard let letter = next else { return [] }
        position += 1
        if let index = Array("abtnvfr".utf8).firstIndex(of: letter) { return [UInt8(7 + index)] }
        if "\\'\"?".utf8.contains(letter) { return [letter] }
        if letter | 0x20 == UInt8(ascii: "x"), let byte = digits(1...2, radix: 16) {
            return [UInt8(byte)]
        }
        let width = letter == UInt8(ascii: "u") ? 4 : 8
        if letter | 0x20 == UInt8(ascii: "u"), var code = digits(width...width, radix: 16) {
            if (0xd800..<0xdc00).contains(code), bytes[position...].starts(with: "\\u".utf8) {
                position += 2
                if let low = digits(4...4, radix: 16), (0xdc00..<0xe000).contains(low) {
                    code = 0x10000 + (code - 0xd800) << 10 + (low - 0xdc00)
                }
            }
            if let scalar = Unicode.Scalar(code) { return Array(scalar.utf8) }
        }
        throw error("a string has an invalid escape")
    }

    private mutating func digits(_ count: ClosedRange<Int>, radix: Int) -> UInt32? {
        var (value, found): (UInt32, Int) = (0, 0)
        while found < count.upperBound, let byte = next,
            let digit = Character(Unicode.Scalar(byte)).hexDigitValue, digit < radix
        {
            value = value * UInt32(radix) + UInt32(digit)
            (position, found) = (position + 1, found + 1)
        }
        return found >= count.lowerBound ? value : nil
    }
}
