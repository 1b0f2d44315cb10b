internal import ApusConnectData
internal import ApusPrimitives

/// Regular expressions with commas between them. They match whole names, in any case of letters.
struct CapturePatterns: Sendable {
    let all: [(source: String, pattern: NamePattern)]

    init(_ settings: SettingsReader, _ name: String, _ documentation: String) {
        self.init(settings.optionalText(name, documentation) ?? "", of: name, settings)
    }

    init(_ text: String, of name: String, _ settings: SettingsReader) {
        all = Self.split(text).compactMap { source in
            settings.checking(name) { (source, try NamePattern("(?i)" + source)) }
        }
    }

    var isEmpty: Bool { all.isEmpty }

    func matches(_ name: String) -> Bool { all.contains { $0.pattern.matches(name) } }

    /// Whether one of them is this name itself, apart from backslashes and anchors.
    func spells(_ name: String) -> Bool {
        all.contains { source, _ in
            source.filter { !"\\^$".contains($0) }.lowercased().exact == name.lowercased().exact
        }
    }

    /// A comma within brackets, or after a backslash, is part of its expression.
    private static func split(_ text: String) -> [String] {
        var parts = [""]
        var depth = 0
        var isEscaped = false
        var isInClass = false
        for character in text {
            if isEscaped {
                if character == "," { parts[parts.count - 1].removeLast() }
            } else if isInClass || character == "[" {
                isInClass = character != "]"
            } else if character == ",", depth <= 0 {
                parts.append("")
                continue
            } else {
                depth += "({".contains(character) ? 1 : ")}".contains(character) ? -1 : 0
            }
            isEscaped = !isEscaped && character == "\\"
            parts[parts.count - 1].append(character)
        }
        return parts.map(ConfigurationText.trim).filter { !$0.isEmpty }
    }
}

/// A list of the names to include, or of those to exclude.
struct CaptureFilter: Sendable {
    let included: CapturePatterns
    let excluded: CapturePatterns

    /// - Parameter thing: `schema`, `table` or `column`.
    init(_ settings: SettingsReader, _ thing: String, named form: String) {
        let exclusion = settings.spelling("\(thing).exclude.list", old: "\(thing).blacklist")
        included = CapturePatterns(
            settings, settings.spelling("\(thing).include.list", old: "\(thing).whitelist"),
            "Regular expressions for each \(form) to capture.")
        excluded = CapturePatterns(
            settings, exclusion, "Regular expressions for each \(form) to leave out.")
        if !included.isEmpty, !excluded.isEmpty {
            settings.refuse(exclusion, "give either this or \(thing).include.list")
        }
    }

    func allows(_ name: String) -> Bool {
        included.isEmpty ? !excluded.matches(name) : included.matches(name)
    }
}

/// A table's schema and name.
struct CapturedName: Sendable, CustomStringConvertible {
    let schema: String
    let table: String

    /// As the settings match it.
    var description: String { "\(schema).\(table)" }
    /// For statements.
    var quoted: String { PostgresName.quoted(schema) + "." + PostgresName.quoted(table) }
}
