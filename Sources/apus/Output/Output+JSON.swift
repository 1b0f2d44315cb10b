internal import ApusPrimitives
internal import ApusSecurity

extension Output {
    /// A string where the bytes are UTF-8, `{"base64": …}` where not, `null` where there are none.
    func writeJSON(_ bytes: Bytes?) {
        guard let bytes else { return write("null" as StaticString) }
        let isPlain = unsafe bytes.withUnsafeBytes { unsafe Self.isPlain($0) }
        if isPlain {
            write(UInt8(ascii: "\""))
            write(bytes)
            write(UInt8(ascii: "\""))
        } else if let text = bytes.text {
            writeJSON(text)
        } else {
            write("{\"base64\":\"" as StaticString)
            write(Base64.encode(bytes.array))
            write("\"}" as StaticString)
        }
    }

    /// In quotes. What a terminal would obey is escaped, also if JSON allows it.
    func writeJSON(_ text: String) {
        write(UInt8(ascii: "\""))
        for scalar in text.unicodeScalars {
            switch scalar {
            case "\"": write("\\\"" as StaticString)
            case "\\": write("\\\\" as StaticString)
            case " "..."~": write(UInt8(truncatingIfNeeded: scalar.value))
            case "\n": write("\\n" as StaticString)
            case "\r": write("\\r" as StaticString)
            case "\t": write("\\t" as StaticString)
            // Emoji and some scripts need their joiners.
            case _ where scalar.isObeyed && !scalar.properties.isJoinControl:
                for unit in scalar.utf16 { writeEscape(unit) }
            default: UTF8.encode(scalar) { write($0) }
            }
        }
        write(UInt8(ascii: "\""))
    }

    func writeJSON(_ value: Bool) {
        if value { write("true" as StaticString) } else { write("false" as StaticString) }
    }

    /// Whether bytes can stand in a JSON string as they are: ASCII without control characters,
    /// quotes and backslashes. Without an early way out, so that many bytes go at once.
    private static func isPlain(_ bytes: UnsafeRawBufferPointer) -> Bool {
        var special: UInt8 = 0
        for index in 0..<bytes.count {
            let byte = unsafe bytes[index]
            special |= byte >= 0x7f ? 1 : 0
            special |= byte < 0x20 ? 1 : 0
            special |= byte == 0x22 ? 1 : 0
            special |= byte == 0x5c ? 1 : 0
        }
        return special == 0
    }

    private func writeEscape(_ unit: UInt16) {
        write("\\u" as StaticString)
        for shift in stride(from: 12, through: 0, by: -4) {
            write(Self.hexDigits[Int(unit) >> shift & 0xf])
        }
    }

    private static let hexDigits = Array("0123456789abcdef".utf8)
}

/// Writes one JSON object, field by field, and ends it with a line's end.
struct JSONObject {
    private let output: Output
    private var isFirst = true

    init(_ output: Output) {
        self.output = output
        output.write(UInt8(ascii: "{"))
    }

    private mutating func name(_ name: StaticString) {
        if !isFirst { output.write(UInt8(ascii: ",")) }
        isFirst = false
        output.write(UInt8(ascii: "\""))
        output.write(name)
        output.write("\":" as StaticString)
    }

    mutating func add(_ field: StaticString, _ value: Int64) {
        name(field)
        output.write(value)
    }

    mutating func add(_ field: StaticString, _ value: Int64?) {
        name(field)
        if let value { output.write(value) } else { output.write("null" as StaticString) }
    }

    mutating func add(_ field: StaticString, _ value: String) {
        name(field)
        output.writeJSON(value)
    }

    mutating func add(_ field: StaticString, _ value: String?) {
        name(field)
        if let value { output.writeJSON(value) } else { output.write("null" as StaticString) }
    }

    mutating func add(_ field: StaticString, _ value: Bool) {
        name(field)
        output.writeJSON(value)
    }

    mutating func add(_ field: StaticString, _ value: Bytes?) {
        name(field)
        output.writeJSON(value)
    }

    mutating func add(_ field: StaticString, decimal value: Double) {
        name(field)
        output.write(value.isFinite ? Cell.decimal(value).shown(isHuman: false) : "null")
    }

    /// All fields of a structure.
    mutating func add(_ field: StaticString, fieldsOf value: Any) {
        name(field)
        output.writeJSON(fieldsOf: value)
    }

    /// A list of values that `write` writes one by one.
    mutating func add<Elements: Collection>(
        _ field: StaticString, each elements: Elements, _ write: (Elements.Element) -> Void
    ) {
        name(field)
        output.write(UInt8(ascii: "["))
        for (number, element) in elements.enumerated() {
            if number > 0 { output.write(UInt8(ascii: ",")) }
            write(element)
        }
        output.write(UInt8(ascii: "]"))
    }

    /// Ends the object, and the line unless it stands within another.
    func end(line: Bool = true) {
        output.write(UInt8(ascii: "}"))
        if line { output.write("\n" as StaticString) }
    }
}
