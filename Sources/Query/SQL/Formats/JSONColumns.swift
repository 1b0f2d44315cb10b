internal import ApusJSONText
internal import ApusPrimitives

/// Reads one record's JSON as declared types. It builds only the values that are declared.
struct JSONColumns {
    private var allowance: MemberAllowance
    /// Whether a map may be an array of objects with `key` and `value`, as in `JSON_SR`.
    private let allowsEntries: Bool

    init(for bytes: Bytes, allowsEntries: Bool) {
        (allowance, self.allowsEntries) = (MemberAllowance(for: bytes), allowsEntries)
    }

    /// Appends a value for each field of a struct. Returns false unless the text is a JSON object.
    ///
    /// Of the members that match a field, an exact one wins, and then the last.
    mutating func read(_ text: Bytes, as layout: TypeLayout, into row: inout [SQLValue]) throws
        -> Bool
    {
        typealias Match = (value: Range<Int>, isExact: Bool)
        let count = layout.fields.count
        try allowance.spend(layout.cost)
        // Safe: the buffer is filled first and has a place for each field. The scanner's ranges lie in the text.
        return try unsafe withUnsafeTemporaryAllocation(of: Match.self, capacity: count) {
            matches in
            unsafe matches.initialize(repeating: (0..<0, false))
            let isObject = MemberScanner.scan(text) { member in
                func keep(_ position: Int, _ isExact: Bool) {
                    if unsafe isExact || !matches[position].isExact {
                        unsafe matches[position] = (member.value, isExact)
                    }
                }
                let isPlain = unsafe text.withUnsafeBytes {
                    unsafe layout.match(
                        plain: UnsafeRawBufferPointer(rebasing: $0[member.name]), keep)
                }
                if !isPlain, let name = Self.name(of: member, in: text) { layout.match(name, keep) }
            }
            guard isObject else { return false }
            for position in 0..<count {
                let range = unsafe matches[position].value
                row.append(
                    try Misfit.within("->\(layout.fields[position].name)") {
                        range.isEmpty
                            ? .null : try value(at: range, in: text, as: layout.children[position])
                    })
            }
            return true
        }
    }

    /// The one value that the text consists of.
    mutating func whole(_ text: Bytes, as layout: TypeLayout) throws -> SQLValue {
        guard let range = MemberScanner.extent(of: text) else {
            let isFramed = text.count > 5 && text[0] == 0
            throw Misfit(
                "the bytes are not JSON"
                    + (isFramed ? "; if they name a schema, declare JSON_SR, AVRO or PROTOBUF" : "")
            )
        }
        return try value(at: range, in: text, as: layout)
    }

    private static func name(of member: MemberScanner.Member, in text: Bytes) -> String? {
        MemberScanner.value(at: member.name.lowerBound - 1..<member.name.upperBound + 1, in: text)?
            .string
    }

    private static var badText: Misfit {
        Misfit("the JSON has a bad escape, is not UTF-8, or is too large")
    }

    private mutating func value(at range: Range<Int>, in text: Bytes, as layout: TypeLayout) throws
        -> SQLValue
    {
        if text[range.lowerBound] | 0x20 == UInt8(ascii: "{") {
            return try nested(text.slice(range), as: layout)
        }
        guard let found = MemberScanner.value(at: range, in: text) else { throw Self.badText }
        let result: SQLValue?
        switch (found, layout.type) {
        case (.null, _), (.string, .string), (.double, .double), (.boolean, .boolean): return found
        case (.string(let content), _):
            result =
                ScalarText.value(content, as: layout.type)
                ?? (layout.isStrict ? Instant(text: content)?.value(as: layout.type) : nil)
        case (_, .string), (_, .decimal):
            result = text.slice(range).text.flatMap { ScalarText.value($0, as: layout.type) }
        case (_, .double): result = found.double.map(SQLValue.double)
        case (.integer(let number), _): result = ScalarText.value(number, as: layout.type)
        case (.double(let number), _):
            // The fraction is dropped. The text has digits that the double has lost.
            let exact = text.slice(range).text.flatMap { SQLDecimal($0) }
            let whole =
                exact?.rounded(to: 0, .towardZero)?.integer
                ?? (abs(number) < 1e15 ? Int64(number) : nil)
            result = whole.flatMap { ScalarText.value($0, as: layout.type) }
        default: result = nil
        }
        guard let result else { throw Misfit(found, as: layout.type) }
        return result
    }

    /// An array or an object.
    private mutating func nested(_ text: Bytes, as layout: TypeLayout) throws -> SQLValue {
        switch (layout.type, MemberScanner.elements(of: text)) {
        case (.structure, nil):
            var values: [SQLValue] = []
            values.reserveCapacity(layout.fields.count)
            _ = try read(text, as: layout, into: &values)
            return layout.structure(of: values)
        case (.array, let elements?):
            return .array(try values(at: elements, in: text, as: layout.children[0]))
        case (.map, nil):
            return .map(
                ofEntries: try Self.members(of: text).map {
                    try entry($0, at: $1, in: text, of: layout)
                })
        case (.map, let elements?) where allowsEntries:
            return .map(ofEntries: try elements.map { try entry(text.slice($0), of: layout) })
        case (.string, let elements?):
            let texts = try values(at: elements, in: text, as: layout).map(\.description)
            return .string("[\(texts.joined(separator: ", "))]")
        default:
            guard let json = try? JSONValue(text, limits: MemberScanner.limits) else {
                throw Self.badText
            }
            guard layout.type == .string else { throw Misfit(SQLValue(json), as: layout.type) }
            return .string(json.compact)
        }
    }

    private mutating func values(at ranges: [Range<Int>], in text: Bytes, as layout: TypeLayout)
        throws -> [SQLValue]
    {
        try ranges.indices.map { index in
            try Misfit.within("[\(index + 1)]") {
                try value(at: ranges[index], in: text, as: layout)
            }
        }
    }

    private static func members(of text: Bytes) throws -> [(name: String, value: Range<Int>)] {
        var members: [MemberScanner.Member] = []
        _ = MemberScanner.scan(text, into: &members)
        return try members.map { member in
            guard let name = name(of: member, in: text) else { throw badText }
            return (name, member.value)
        }
    }

    private mutating func entry(
        _ key: String, at range: Range<Int>?, in text: Bytes, of map: TypeLayout
    ) throws -> SQLMember {
        let found = try Misfit.within("['\(SQLValue.string(key).shortened)']") {
            try range.map { try value(at: $0, in: text, as: map.children[0]) } ?? .null
        }
        return SQLMember(key, found)
    }

    private mutating func entry(_ text: Bytes, of map: TypeLayout) throws -> SQLMember {
        let members = try Self.members(of: text)
        guard let range = members.last(where: { $0.name == "key" })?.value,
            let key = MemberScanner.value(at: range, in: text), !key.isNull
        else { throw Misfit("an entry of a map has no key") }
        return try entry(
            key.description, at: members.last { $0.name == "value" }?.value, in: text, of: map)
    }
}

extension JSONColumns {
    /// What stands before each column's value, such as `,"PRICE":`.
    static func prefixes(of fields: [SQLField]) -> [Bytes] {
        fields.enumerated().map {
            Bytes("\($0 == 0 ? "{" : ",")\(JSONValue.string($1.name).compact):")
        }
    }

    /// - Parameter prefixes: nil for a single value with no object around it.
    static func write(_ values: ArraySlice<SQLValue>, prefixes: [Bytes]?) -> Bytes {
        // At its top level the writer adds no punctuation, and copies a number's text as it is.
        var writer = JSONWriter()
        for (position, value) in values.enumerated() {
            if let prefixes { writer.write(json: prefixes[position]) }
            write(value, to: &writer)
        }
        if prefixes != nil { writer.write(number: values.isEmpty ? "{}" : "}") }
        return writer.finish()
    }

    private static func write(_ value: SQLValue, to writer: inout JSONWriter) {
        switch value {
        case .string(let text): writer.write(text)
        case .integer(let number), .date(let number), .time(let number), .timestamp(let number):
            writer.write(number)
        case .double(let number) where number.isFinite:
            writer.write(number: ScalarText.text(of: value))
        case .array(let elements):
            writer.beginArray()
            for element in elements { write(element, to: &writer) }
            writer.endArray()
        case .object(let members):
            writer.beginObject()
            for member in members {
                writer.name(member.name)
                write(member.value, to: &writer)
            }
            writer.endObject()
        default: value.write(to: &writer)
        }
    }
}
