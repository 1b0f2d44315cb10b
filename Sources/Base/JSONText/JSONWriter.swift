package import ApusPrimitives

/// Writes JSON piece by piece, and puts the commas and colons between the pieces.
///
/// The caller balances brackets, and gives each value of an object its `name` first. Nothing is written
/// between values at the top level.
package struct JSONWriter: ~Copyable {
    package enum Style: Sendable {
        case compact
        /// One member or element a line, indented by two blanks.
        case pretty
    }

    /// Which characters of a string are escaped.
    package enum Escaping: Sendable {
        /// Only what JSON requires, spelled as Java's Jackson does.
        case minimal
        /// Also what a terminal would obey or hide.
        case terminal
        /// Everything but printable ASCII.
        case ascii
    }

    private enum Position {
        case afterOpening, afterName, afterValue
    }

    var output: ByteWriter
    let escaping: Escaping
    private let style: Style
    private var position = Position.afterName
    /// How many arrays and objects are open.
    package private(set) var depth = 0

    /// - Parameter limit: more bytes than this are dropped. See `isOverfull`.
    package init(_ style: Style = .compact, escaping: Escaping = .minimal, limit: Int = .max) {
        output = ByteWriter(limit: limit)
        self.style = style
        self.escaping = escaping
    }

    /// Bytes written so far.
    package var count: Int { output.count }

    /// Whether more was written than the limit allows. `finish` then returns nothing.
    package var isOverfull: Bool { output.isOverfull }

    package consuming func finish() -> Bytes { isOverfull ? .empty : output.finish() }

    package consuming func finishText() -> String { finish().text ?? "" }

    /// Lends what was written since the last call to `body`, which must not keep it.
    package mutating func drain(_ body: (Bytes) -> Void) { output.drain(body) }

    // MARK: Structure

    package mutating func beginObject() { open(UInt8(ascii: "{")) }
    package mutating func endObject() { close(UInt8(ascii: "}")) }
    package mutating func beginArray() { open(UInt8(ascii: "[")) }
    package mutating func endArray() { close(UInt8(ascii: "]")) }

    package mutating func object<Failure: Error>(
        _ members: (inout JSONWriter) throws(Failure) -> Void
    ) throws(Failure) {
        beginObject()
        try members(&self)
        endObject()
    }

    package mutating func array<Failure: Error>(
        _ elements: (inout JSONWriter) throws(Failure) -> Void
    ) throws(Failure) {
        beginArray()
        try elements(&self)
        endArray()
    }

    package mutating func name(_ name: String) {
        write(name)
        endName()
    }

    /// A name that needs no escapes.
    package mutating func name(plain name: StaticString) {
        beginValue()
        put(UInt8(ascii: "\""))
        put(name)
        put(UInt8(ascii: "\""))
        endName()
    }

    private mutating func endName() {
        put(UInt8(ascii: ":"))
        if style == .pretty { put(UInt8(ascii: " ")) }
        position = .afterName
    }

    mutating func beginValue() {
        if depth > 0, position != .afterName {
            if position == .afterValue { put(UInt8(ascii: ",")) }
            beginLine()
        }
        position = .afterValue
    }

    private mutating func open(_ bracket: UInt8) {
        beginValue()
        put(bracket)
        depth += 1
        position = .afterOpening
    }

    private mutating func close(_ bracket: UInt8) {
        precondition(depth > 0, "a bracket was closed that is not open")
        depth -= 1
        if position != .afterOpening { beginLine() }
        put(bracket)
        position = .afterValue
    }

    private mutating func beginLine() {
        guard style == .pretty else { return }
        put(0x0a)
        for _ in 0..<depth { put("  ") }
    }

    mutating func put(_ byte: UInt8) { output.write(byte) }

    mutating func put(_ text: StaticString) {
        // The text is part of the program.
        unsafe output.write(
            raw: UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }

    // MARK: Values

    package mutating func write(_ value: JSONValue) {
        switch value {
        case .null: writeNull()
        case .bool(let flag): write(flag)
        case .number(let text): write(number: text)
        case .string(let text): write(text)
        case .array(let elements):
            beginArray()
            for element in elements { write(element) }
            endArray()
        case .object(let members):
            beginObject()
            for member in members { self.member(member.name, member.value) }
            endObject()
        }
    }

    package mutating func writeNull() {
        beginValue()
        put("null")
    }

    package mutating func write(_ flag: Bool) {
        beginValue()
        put(flag ? "true" : "false")
    }

    package mutating func write(_ number: Int) { write(Int64(number)) }
    package mutating func write(_ number: Int32) { write(Int64(number)) }
    package mutating func write(_ number: UInt64) { write(number, isNegative: false) }
    package mutating func write(_ number: Int64) { write(number.magnitude, isNegative: number < 0) }

    private mutating func write(_ magnitude: UInt64, isNegative: Bool) {
        beginValue()
        if isNegative { put(UInt8(ascii: "-")) }
        var (count, rest) = (1, magnitude)
        while rest >= 10 { (count, rest) = (count + 1, rest / 10) }
        // Exactly the `count` bytes of the room are written.
        unsafe output.write(atMost: count) { room in
            var rest = magnitude
            for place in (0..<count).reversed() {
                unsafe room[place] = 0x30 + UInt8(truncatingIfNeeded: rest % 10)
                rest /= 10
            }
            return count
        }
    }

    /// The shortest text that reads back as the same number, or null if it is not finite.
    package mutating func write(_ number: Double) {
        if number.isFinite { write(number: number.description) } else { writeNull() }
    }

    package mutating func write(_ number: Float) {
        if number.isFinite { write(number: number.description) } else { writeNull() }
    }

    /// The text of a number, as it is.
    package mutating func write(number text: String) {
        beginValue()
        var text = text
        // The buffer is only read, inside the closure.
        text.withUTF8 { unsafe output.write(raw: UnsafeRawBufferPointer($0)) }
    }

    /// The text of a whole value, as it is. The caller knows that it is JSON.
    package mutating func write(json text: Bytes) {
        beginValue()
        output.write(raw: text)
    }

    // MARK: Members

    package mutating func member(_ name: String, _ value: JSONValue) {
        self.name(name)
        write(value)
    }

    package mutating func member(_ name: String, _ flag: Bool) {
        self.name(name)
        write(flag)
    }

    package mutating func member(_ name: String, _ text: String?) {
        self.name(name)
        if let text { write(text) } else { writeNull() }
    }

    package mutating func member(_ name: String, _ number: Int64?) {
        self.name(name)
        if let number { write(number) } else { writeNull() }
    }

    package mutating func member(_ name: String, _ number: Int32?) {
        member(name, number.map { Int64($0) })
    }

    package mutating func member(_ name: String, _ number: Int?) {
        member(name, number.map { Int64($0) })
    }
}

extension JSONValue {
    package func bytes(
        _ style: JSONWriter.Style = .compact, escaping: JSONWriter.Escaping = .minimal
    ) -> Bytes {
        var writer = JSONWriter(style, escaping: escaping)
        writer.write(self)
        return writer.finish()
    }

    package var compact: String { bytes(.compact).text ?? "" }
    package var pretty: String { bytes(.pretty).text ?? "" }
}
