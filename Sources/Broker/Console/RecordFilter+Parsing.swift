internal import ApusPrimitives

extension RecordFilter.Term {
    /// Words of other query languages. Searching for them as text would hide the mistake.
    private static let operators: Set<Substring> = [
        "AND", "OR", "NOT", "&&", "||", "=", "==", "!=", "<", ">", "<=", ">=",
    ]
    /// What has a field of its own beside the search.
    private static let places: Set<String> = ["partition", "offset", "time", "timestamp"]
    private static let unknownFields: Set<String> = ["key", "value", "header", "headers", "topic"]

    /// Every word is some term. One that has no other meaning is searched for as text.
    init(_ word: Substring) {
        let plain = String(word).filter { $0 != "\"" }
        let name = plain.prefix { $0 != "=" }
        let value =
            name.endIndex == plain.endIndex ? nil : String(plain[name.endIndex...].dropFirst())
        if Self.isPath(word) {
            let path = name.dropFirst().split { $0 == "." || $0 == "[" || $0 == "]" }
            self = .member(path: path.map(String.init), value)
        } else if let rest = word.removing("key:") {
            self = .key(SoughtText(rest))
        } else if let rest = word.removing("value:"), Self.advice(about: word) == nil {
            self = .value(SoughtText(rest))
        } else if let rest = word.removing("header:") {
            self = .header(
                name: Bytes(String(rest.prefix { $0 != "=" })), value.map(SoughtText.init))
        } else {
            // Quotes around a term hold it together. Others are sought, as in a piece of JSON.
            self = .anywhere(SoughtText(word == "\"\(plain)\"" ? plain : String(word)))
        }
    }

    /// What to write instead, if the word looks like a query that the console does not know.
    static func advice(about word: Substring) -> String? {
        let asText = "To find it as text, put it in quotes."
        let quotes = word.count { $0 == "\"" }
        let field = word.prefix { $0 != ":" }
        let hasField = field.endIndex < word.endIndex
        let isKnown = hasField && ["key", "value", "header"].contains(field)
        if quotes % 2 == 1, isPath(word) || isKnown || (quotes == 1 && word.first == "\"") {
            return "The closing quote is missing."
        }
        if isPath(word) {
            return isPlainPath(word) ? nil : "A path is $.name or $.list[0], alone or with =VALUE."
        }
        if isKnown {
            let rest = word.dropFirst(field.count + 1)
            let isEmpty = rest.isEmpty || field == "header" && rest.first == "=" && quotes == 0
            return isEmpty ? "Write what to find directly after the colon." : nil
        }
        if hasField, places.contains(field.lowercased()) {
            return "Use the fields for the partition and the start. \(asText)"
        }
        if hasField, unknownFields.contains(field.lowercased()) {
            return "The fields are key:, value: and header:. \(asText)"
        }
        return operators.contains(word)
            ? "There are no operators, and all terms must match. \(asText)" : nil
    }

    private static func isPath(_ word: Substring) -> Bool {
        word.hasPrefix("$.") || word.hasPrefix("$[")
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

extension Substring {
    /// What follows the prefix, without quotes; nil if it does not have the prefix.
    fileprivate func removing(_ prefix: String) -> String? {
        hasPrefix(prefix) ? String(dropFirst(prefix.count)).filter { $0 != "\"" } : nil
    }
}
