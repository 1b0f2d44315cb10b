internal import ApusConnectData
internal import ApusPrimitives

/// Reads PostgreSQL's text of a value from left to right. What does not fit is an error of the record.
struct CapturedText {
    static var malformed: ConnectError {
        ConnectError(.record, "the server's text does not fit the type")
    }

    private let bytes: Bytes
    private(set) var index = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    var isAtEnd: Bool { index >= bytes.count }

    /// Zero at the end.
    var next: UInt8 { isAtEnd ? 0 : bytes[index] }

    mutating func take() throws -> UInt8 {
        if isAtEnd { throw Self.malformed }
        index += 1
        return bytes[index - 1]
    }

    mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard next == UInt8(ascii: character) else { return false }
        index += 1
        return true
    }

    mutating func expect(_ character: Unicode.Scalar) throws {
        if !skip(character) { throw Self.malformed }
    }

    /// Reads at most so many digits, so that the caller's sums cannot overflow.
    mutating func number(digits most: Int = 2) throws -> Int64 {
        let start = index
        var number: Int64 = 0
        while next &- 0x30 < 10, index - start < most {
            number = number * 10 + Int64(next - 0x30)
            index += 1
        }
        if index == start { throw Self.malformed }
        return number
    }

    /// Reads a second's fraction as microseconds, if there is one.
    mutating func fraction() throws -> Int64 {
        guard skip(".") else { return 0 }
        let start = index
        var micros = try number(digits: 6)
        for _ in index - start..<6 { micros *= 10 }
        return micros
    }

    /// Reads an element of an array or of an hstore. It is nil for NULL.
    private mutating func element() throws -> Bytes? {
        guard skip("\"") else {
            let start = index
            while !isAtEnd, next != UInt8(ascii: ","), next != UInt8(ascii: "}") { index += 1 }
            let word = bytes.slice(start..<index)
            return word == Self.null ? nil : word
        }
        var text: [UInt8] = []
        while !skip("\"") {
            _ = skip("\\")
            text.append(try take())
        }
        return Bytes(text)
    }

    private static let null = Bytes("NULL")

    // MARK: Whole values

    static func string(_ bytes: Bytes) throws -> String {
        guard let text = bytes.text else { throw ConnectError(.record, "the text is not UTF-8") }
        return text
    }

    static func integer(_ bytes: Bytes) throws -> Int64 {
        if bytes.count > 18 {
            guard let number = bytes.text.flatMap({ Int64($0) }) else { throw malformed }
            return number
        }
        var text = CapturedText(bytes)
        let isNegative = text.skip("-")
        let number = try text.number(digits: 18)
        guard text.isAtEnd else { throw malformed }
        return isNegative ? -number : number
    }

    static func real<Number: LosslessStringConvertible>(_ bytes: Bytes) throws -> Number {
        guard let number = Number(try string(bytes)) else { throw malformed }
        return number
    }

    /// The elements of all dimensions, in order.
    static func array(_ bytes: Bytes) throws -> (elements: [Bytes?], isNested: Bool) {
        var text = CapturedText(bytes)
        // Bounds, as in `[2:3]=`, may come first.
        while try text.take() != UInt8(ascii: "{") {}
        let isNested = text.next == UInt8(ascii: "{")
        var elements: [Bytes?] = []
        while !text.isAtEnd {
            if text.skip("{") || text.skip("}") || text.skip(",") { continue }
            // No topic would take it, and each element needs more memory here than in its record.
            guard elements.count < 1 << 22 else {
                throw ConnectError(.record, "the array has more than 4 million elements")
            }
            elements.append(try text.element())
        }
        return (elements, isNested)
    }

    static func hstore(_ bytes: Bytes) throws -> [(key: String, value: String?)] {
        var text = CapturedText(bytes)
        var pairs: [(key: String, value: String?)] = []
        while !text.isAtEnd {
            guard let key = try text.element(), text.skip("="), text.skip(">") else {
                throw malformed
            }
            pairs.append((try string(key), try text.element().map(string)))
            _ = text.skip(",") && text.skip(" ")
        }
        return pairs
    }

    /// - Parameter start: where the digits begin.
    static func hexadecimal(_ bytes: Bytes, from start: Int) throws -> Bytes {
        guard bytes.count >= start, (bytes.count - start) % 2 == 0 else { throw malformed }
        var writer = ByteWriter(capacity: bytes.count / 2)
        for index in stride(from: start, to: bytes.count, by: 2) {
            guard let high = bytes[index].hexadecimalValue,
                let low = bytes[index + 1].hexadecimalValue
            else { throw malformed }
            writer.write(high << 4 | low)
        }
        return writer.finish()
    }

    /// The bits as a number, the least significant byte first, without zeros at the end.
    static func bits(_ bytes: Bytes) -> Bytes {
        var packed = [UInt8](repeating: 0, count: (bytes.count + 7) / 8)
        for place in 0..<bytes.count where bytes[bytes.count - 1 - place] == UInt8(ascii: "1") {
            packed[place / 8] |= 1 << UInt8(place % 8)
        }
        while packed.last == 0 { packed.removeLast() }
        return Bytes(packed)
    }
}

/// One column of a row, as the server has sent it.
enum CapturedCell {
    case null
    /// A large value that an update has not changed.
    case unchanged
    case text(Bytes)

    /// Splits a line of `COPY`'s text format.
    static func split(copied line: Bytes, into cells: inout [CapturedCell]) {
        cells.removeAll(keepingCapacity: true)
        var start = 0
        var hasEscapes = false
        for index in 0..<line.count {
            let byte = line[index]
            if byte == UInt8(ascii: "\\") { hasEscapes = true }
            guard byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n") else { continue }
            let text = line.slice(start..<index)
            cells.append(hasEscapes ? unescaped(text) : .text(text))
            start = index + 1
            hasEscapes = false
        }
    }

    private static func unescaped(_ text: Bytes) -> CapturedCell {
        if text.count == 2, text[1] == UInt8(ascii: "N") { return .null }
        var writer = ByteWriter(capacity: text.count)
        var index = 0
        while index < text.count {
            var byte = text[index]
            if byte == UInt8(ascii: "\\"), index + 1 < text.count {
                index += 1
                byte =
                    switch text[index] {
                    case UInt8(ascii: "b"): 8
                    case UInt8(ascii: "t"): 9
                    case UInt8(ascii: "n"): 10
                    case UInt8(ascii: "v"): 11
                    case UInt8(ascii: "f"): 12
                    case UInt8(ascii: "r"): 13
                    default: text[index]
                    }
            }
            writer.write(byte)
            index += 1
        }
        return .text(writer.finish())
    }
}
