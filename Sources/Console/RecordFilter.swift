internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSecurity

/// What was typed into the search field: terms that must all match. See docs/console.md.
struct RecordFilter: Sendable {
    private static let termLimit = 8
    /// A longer value is not read as JSON.
    private static let jsonBytes = 1 << 20

    private enum Term {
        case anywhere(SoughtText)
        case key(SoughtText)
        case header(name: Bytes, SoughtText?)
        case member(path: [String], String?)
    }

    private let terms: [Term]

    init(_ text: String) throws(HTTPRefusal) {
        var isQuoted = false
        let words = text.split { character in
            if character == "\"" { isQuoted.toggle() }
            return character == " " && !isQuoted
        }
        guard words.count <= Self.termLimit else {
            throw HTTPRefusal(
                .badRequest, "A search has at most \(Self.termLimit) terms. Put a phrase in quotes."
            )
        }
        terms = words.map(Self.term)
    }

    private static func term(_ word: Substring) -> Term {
        let plain = String(word).filter { $0 != "\"" }
        let name = plain.prefix { $0 != "=" }
        let value =
            name.endIndex == plain.endIndex ? nil : String(plain[name.endIndex...].dropFirst())
        if word.hasPrefix("key:") { return .key(SoughtText(String(plain.dropFirst(4)))) }
        if word.hasPrefix("header:") {
            return .header(name: Bytes(String(name.dropFirst(7))), value.map(SoughtText.init))
        }
        if word.hasPrefix("$.") || word.hasPrefix("$[") {
            let path = name.dropFirst().split { $0 == "." || $0 == "[" || $0 == "]" }
            return .member(path: path.map(String.init), value)
        }
        // Quotes around a term hold it together. Others are sought, as in a piece of JSON.
        return .anywhere(SoughtText(word == "\"\(plain)\"" ? plain : String(word)))
    }

    func matches(_ record: Record) -> Bool {
        lazy var document = record.value.flatMap {
            $0.count > Self.jsonBytes ? nil : try? JSONValue($0)
        }
        return terms.allSatisfy { term in
            switch term {
            case .anywhere(let text):
                text.occurs(in: record.value) || text.occurs(in: record.key)
                    || record.headers.contains { text.occurs(in: $0.value) }
            case .key(let text): text.occurs(in: record.key)
            case .header(let name, let text):
                record.headers.contains { $0.key == name && text?.occurs(in: $0.value) != false }
            case .member(let path, let wanted):
                path.reduce(document) { $0?.child($1) }?.isWritten(as: wanted) ?? false
            }
        }
    }
}

extension JSONValue {
    fileprivate func child(_ name: String) -> JSONValue? {
        guard let elements, let index = Int(name) else { return self[name] }
        return elements.indices.contains(index) ? elements[index] : nil
    }

    /// nil stands for any value. Numbers are compared as text, so long ones are not rounded.
    fileprivate func isWritten(as wanted: String?) -> Bool {
        guard let wanted else { return true }
        return switch self {
        case .string(let text), .number(let text): text == wanted
        case .bool(let value): String(value) == wanted
        case .null: wanted == "null"
        case .array, .object: false
        }
    }
}

/// Finds text in linear time (Knuth, Morris and Pratt), ignoring the case of ASCII letters.
private struct SoughtText {
    private let text: [UInt8]
    /// For each prefix of the text: the length of the longest shorter prefix that it ends with.
    private var overlaps = [0]

    init(_ sought: String) {
        text = sought.utf8.map(Self.lowercased)
        var matched = 0
        for byte in text.dropFirst() {
            advance(&matched, over: byte)
            overlaps.append(matched)
        }
    }

    func occurs(in bytes: Bytes?) -> Bool {
        guard let bytes else { return false }
        var (matched, index) = (0, 0)
        while matched < text.count, index < bytes.count {
            advance(&matched, over: Self.lowercased(bytes[index]))
            index += 1
        }
        return matched == text.count
    }

    private func advance(_ matched: inout Int, over byte: UInt8) {
        while matched > 0, text[matched] != byte { matched = overlaps[matched - 1] }
        if text[matched] == byte { matched += 1 }
    }

    private static func lowercased(_ byte: UInt8) -> UInt8 {
        byte &- 0x41 < 26 ? byte | 0x20 : byte
    }
}
