internal import ApusJSONText
internal import ApusPrimitives

extension Output {
    /// A string if the bytes are UTF-8, `{"base64": …}` if not, and `null` if there are none.
    func writeJSON(_ bytes: Bytes?) { writeJSON { $0.write(content: bytes) } }

    /// In quotes. What a terminal would obey is escaped, also if JSON allows it.
    func writeJSON(_ text: String) { writeJSON { $0.write(text) } }

    func writeJSON(_ flag: Bool) { writeJSON { $0.write(flag) } }

    func writeJSON(_ value: JSONValue) { writeJSON { $0.write(value) } }

    /// A list of values that `write` writes one by one.
    func writeJSON<Elements: Sequence>(each elements: Elements, _ write: (Elements.Element) -> Void)
    {
        writeJSON { $0.beginArray() }
        for element in elements { write(element) }
        writeJSON { $0.endArray() }
    }
}

/// Writes one JSON object to an output, field by field, and ends it with a line's end.
struct JSONObject {
    private let output: Output

    init(_ output: Output) {
        self.output = output
        output.writeJSON { $0.beginObject() }
    }

    /// A field whose value `write` writes.
    mutating func add(_ field: StaticString, writing write: (inout JSONWriter) -> Void) {
        output.writeJSON { json in
            json.name(plain: field)
            write(&json)
        }
    }

    mutating func add(_ field: StaticString, _ value: Int64) { add(field) { $0.write(value) } }
    mutating func add(_ field: StaticString, _ value: String) { add(field) { $0.write(value) } }
    mutating func add(_ field: StaticString, _ value: Bool) { add(field) { $0.write(value) } }
    mutating func add(_ field: StaticString, json value: JSONValue) {
        add(field) { $0.write(value) }
    }

    mutating func add(_ field: StaticString, _ value: Int64?) {
        if let value { add(field, value) } else { add(field, json: .null) }
    }

    mutating func add(_ field: StaticString, _ value: String?) {
        add(field, json: .optional(value))
    }

    mutating func add(_ field: StaticString, _ value: Bytes?) {
        add(field) { $0.write(content: value) }
    }

    mutating func add(_ field: StaticString, decimal value: Double) {
        add(
            field, json: value.isFinite ? .number(Cell.decimal(value).shown(isHuman: false)) : .null
        )
    }

    /// All fields of a structure.
    mutating func add(_ field: StaticString, fieldsOf value: Any) {
        add(field) { $0.write(fieldsOf: value) }
    }

    /// A list of values that `write` writes to the output one by one.
    mutating func add<Elements: Collection>(
        _ field: StaticString, each elements: Elements, _ write: (Elements.Element) -> Void
    ) {
        output.writeJSON { $0.name(plain: field) }
        output.writeJSON(each: elements, write)
    }

    /// Ends the object, and the line unless it stands within another.
    func end(line: Bool = true) {
        output.writeJSON { $0.endObject() }
        if line { output.write("\n" as StaticString) }
    }
}
