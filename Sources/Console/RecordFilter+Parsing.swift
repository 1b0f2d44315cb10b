internal import ApusNetworking
internal import ApusPrimitives

extension RecordFilter.Term {
    /// Words of other query languages. Searching for them as text would hide the mistake.
    private static let operators: Set<Substring> = [
        "AND", "OR", "NOT", "&&", "||", "=", "==", "!=", "<", ">", "<=", ">=",
    ]
    /// What has a field of its own beside the search.
    private static let places: Set<String> = ["partition", "offset", "time", "timestamp"]
    private static let unknownFields: Set<String> = ["key", "value", "header", "headers", "topic"]

    /// - Throws: if the word looks like a query, and is not one that the console knows.
    init(_ word: Substring) throws(HTTPRefusal) {
        func refusal(_ advice: String) -> HTTPRefusal {
            HTTPRefusal(.badRequest, "The search does not understand \(word). \(advice)")
        }
        let asText = "To find it as text, put it in quotes."
        let plain = String(word).filter { $0 != "\"" }
        let quotes = word.count { $0 == "\"" }
        let field = word.prefix { $0 != ":" }
        let hasField = field.endIndex < word.endIndex
        let isPath = word.hasPrefix("$.") || word.hasPrefix("$[")
        let isKnown = hasField && ["key", "value", "header"].contains(field)
        if quotes % 2 == 1, isPath || isKnown || (quotes == 1 && word.first == "\"") {
            throw refusal("The closing quote is missing.")
        }
        let name = plain.prefix { $0 != "=" }
        let value =
            name.endIndex == plain.endIndex ? nil : String(plain[name.endIndex...].dropFirst())

        if isPath {
            guard Self.isPlainPath(word) else {
                throw refusal("A path is $.name or $.list[0], alone or with =VALUE.")
            }
            let path = name.dropFirst().split { $0 == "." || $0 == "[" || $0 == "]" }
            self = .member(path: path.map(String.init), value)
        } else if isKnown {
            let rest = String((field == "header" ? String(name) : plain).dropFirst(field.count + 1))
            if rest.isEmpty, quotes == 0 {
                throw refusal("Write what to find directly after the colon.")
            }
            self =
                switch field {
                case "key": .key(SoughtText(rest))
                case "value": .value(SoughtText(rest))
                default: .header(name: Bytes(rest), value.map(SoughtText.init))
                }
        } else if hasField, Self.places.contains(field.lowercased()) {
            throw refusal("Use the fields for the partition and the start. \(asText)")
        } else if hasField, Self.unknownFields.contains(field.lowercased()) {
            throw refusal("The fields are key:, value: and header:. \(asText)")
        } else if Self.operators.contains(word) {
            throw refusal("There are no operators, and all terms must match. \(asText)")
        } else {
            // Quotes around a term hold it together. Others are sought, as in a piece of JSON.
            self = .anywhere(SoughtText(word == "\"\(plain)\"" ? plain : String(word)))
        }
    }

    /// Whether a path has no wildcard, slice or comparison other than one `=`, outside of quotes.
    private static func isPlainPath(_ word: Substring) -> Bool {
        var (isQuoted, isIndex) = (false, false)
        var previous: Character = "$"
        var rest = word.dropFirst()
        while let character = rest.popFirst() {
            defer { previous = character }
            if character == "\"" { isQuoted.toggle() }
            if isQuoted || character == "\"" { continue }
            switch character {
            case "=": return !isIndex && previous != "." && rest.first != "=" && rest.first != "~"
            case "<", ">", "!", "~", "*", "?", "(": return false
            case "." where previous == ".", "]" where previous == "[": return false
            case "[": isIndex = true
            case "]": isIndex = false
            default: if isIndex, !character.isWholeNumber { return false }
            }
        }
        return !isIndex && previous != "."
    }

    /// How the term was understood, for the person who typed it.
    var meaning: String {
        switch self {
        case .anywhere(let sought): "the text “\(sought.text)” anywhere"
        case .key(let sought): "“\(sought.text)” in the key"
        case .value(let sought): "“\(sought.text)” in the value"
        case .header(let name, let sought):
            "a header “\(name.text ?? "")”" + (sought.map { " with “\($0.text)”" } ?? "")
        case .member(let path, let value):
            "a JSON member \(path.joined(separator: "."))"
                + (value.map { " that is “\($0)”" } ?? "")
        }
    }
}
