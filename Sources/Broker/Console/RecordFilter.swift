internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// What was typed into the search field: terms that must all match. See docs/operating/console.md.
struct RecordFilter: Sendable {
    private static let termLimit = 8
    /// A longer value is not read as JSON.
    private static let jsonBytes = 1 << 20

    enum Term: Sendable {
        case anywhere(SoughtText)
        case key(SoughtText)
        case value(SoughtText)
        case header(name: Bytes, SoughtText?)
        case member(path: [String], String?)
    }

    private let words: [Substring]
    private let terms: [Term]

    init(_ text: String) throws(HTTPRefusal) {
        var isQuoted = false
        words = text.split { character in
            if character == "\"" { isQuoted.toggle() }
            return character == " " && !isQuoted
        }
        guard words.count <= Self.termLimit else {
            throw HTTPRefusal(
                .badRequest, "A search has at most \(Self.termLimit) terms. Put a phrase in quotes."
            )
        }
        terms = words.map(Term.init)
    }

    /// The reply to `POST /filter`: how each term was understood.
    ///
    /// - Throws: advice, if a term looks like a mistake. `POST /scan` searches for it all the same.
    func explanation() throws(HTTPRefusal) -> JSONValue {
        for word in words {
            guard let advice = Term.advice(about: word) else { continue }
            throw HTTPRefusal(.badRequest, "The search does not understand \(word). \(advice)")
        }
        return ["terms": .array(terms.map { .string($0.meaning) })]
    }

    /// Whether any term looks at the key or the value.
    var readsContents: Bool { terms.contains { if case .header = $0 { false } else { true } } }

    func matches(_ record: Record) -> Bool {
        lazy var document = record.value.flatMap {
            $0.count > Self.jsonBytes ? nil : try? JSONValue($0, limits: .forgiving)
        }
        return terms.allSatisfy { term in
            switch term {
            case .anywhere(let text):
                text.occurs(in: record.value) || text.occurs(in: record.key)
                    || record.headers.contains { text.occurs(in: $0.value) }
            case .key(let text): text.occurs(in: record.key)
            case .value(let text): text.occurs(in: record.value)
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
