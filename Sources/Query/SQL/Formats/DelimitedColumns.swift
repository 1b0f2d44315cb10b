internal import ApusPrimitives

/// One line of CSV. An empty field is null, with or without quotes.
struct DelimitedColumns {
    private static let quote = UInt8(ascii: "\"")

    let delimiter: UInt8

    var isUsable: Bool { delimiter < 0x80 && delimiter != Self.quote && !Self.endsLine(delimiter) }

    private static func endsLine(_ byte: UInt8) -> Bool { byte == 0x0a || byte == 0x0d }
    private func endsField(_ byte: UInt8) -> Bool { byte == delimiter || Self.endsLine(byte) }

    /// Reads the first line that is not empty. A single column that is null has only an empty line.
    func read(_ bytes: Bytes, as fields: [SQLField], into row: inout [SQLValue]) throws {
        var rest = bytes.array.drop(while: Self.endsLine)
        var (texts, count, hasMore) = ([String](), 0, !rest.isEmpty || fields.count == 1)
        while hasMore {
            let text = try field(&rest)
            if count < fields.count { texts.append(text) }
            (count, hasMore) = (count + 1, rest.popFirst() == delimiter)
        }
        guard count == fields.count else {
            throw Misfit(
                "the line has \(count) field\(count == 1 ? "" : "s") instead of \(fields.count)")
        }
        for (text, field) in zip(texts, fields) {
            row.append(
                try Misfit.within("->\(field.name)") { try Self.value(text, as: field.type) })
        }
    }

    private static func value(_ text: String, as type: SQLType) throws -> SQLValue {
        if text.isEmpty { return .null }
        if type == .boolean { return .boolean(text.lowercased() == "true") }
        guard let value = ScalarText.value(text, as: type) else {
            throw Misfit(.string(text), as: type)
        }
        return value
    }

    /// Leaves the byte that ends the field.
    private func field(_ rest: inout ArraySlice<UInt8>) throws -> String {
        guard rest.first == Self.quote else {
            let content = rest.prefix { !endsField($0) }
            rest.removeFirst(content.count)
            return String(decoding: content, as: UTF8.self)
        }
        var content: [UInt8] = []
        // A doubled quote closes one run and opens the next. Each run is kept with its closing quote.
        while rest.first == Self.quote {
            guard let end = rest.dropFirst().firstIndex(of: Self.quote) else {
                throw Misfit("a quote is not closed")
            }
            content += rest[rest.startIndex + 1...end]
            rest = rest[(end + 1)...]
        }
        rest = rest.drop { !endsField($0) && ($0 == 0x20 || $0 == 0x09) }
        guard rest.first.map(endsField) ?? true else {
            throw Misfit("text follows a closing quote")
        }
        return String(decoding: content.dropLast(), as: UTF8.self)
    }

    func write(_ values: ArraySlice<SQLValue>) -> Bytes {
        var line: [UInt8] = []
        for (position, value) in values.enumerated() {
            if position > 0 { line.append(delimiter) }
            if value.isNull { continue }
            let text = ScalarText.text(of: value).utf8
            guard needsQuotes(text, isFirst: position == 0) else {
                line += text
                continue
            }
            line += String(text).enclosed(in: "\"").utf8
        }
        return Bytes(line)
    }

    /// ksqlDB quotes more than CSV requires, and the bytes of a key decide its partition.
    private func needsQuotes(_ text: String.UTF8View, isFirst: Bool) -> Bool {
        guard let first = text.first, let last = text.last else { return isFirst }
        if isFirst, first &- 0x30 >= 10, (first | 0x20) &- 0x61 >= 26 { return true }
        return first <= UInt8(ascii: "#") || last <= 0x20
            || text.contains { $0 == Self.quote || endsField($0) }
    }
}
