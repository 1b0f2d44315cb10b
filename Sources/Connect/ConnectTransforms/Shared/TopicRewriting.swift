internal import ApusConnectData
internal import ApusPatterns

/// A regular expression and its replacement, from two settings.
struct TopicRewriting {
    private static let longestName = 1000

    private var replacement: PatternReplacement?
    private var memo = NameMemo<String?>()

    /// Both settings are required unless they have defaults.
    init(
        _ settings: SettingsReader, _ regex: String, _ replacing: String,
        defaults: (String, String)? = nil
    ) {
        func read(_ name: String, _ preset: String?, _ documentation: String) -> String {
            preset.map { settings.text(name, default: $0, documentation) }
                ?? settings.presentText(name, documentation)
        }
        let source = read(
            regex, defaults?.0, "A regular expression that must match the whole name.")
        let text = read(replacing, defaults?.1, "The new name, with $1 or ${name} for a group.")
        replacement = settings.checking(regex) {
            do { return try PatternReplacement(source) } catch {
                throw ConnectError(.settings, "the regular expression is not supported: \(error)")
            }
        }
        _ = settings.checking(replacing) { try replacement?.setReplacement(text) }
    }

    /// Returns nil unless the expression matches.
    mutating func rewrite(_ name: String) throws -> String? {
        try memo.value(for: name) { [replacement] in
            let rewritten = name.utf8.count <= Self.longestName ? replacement?.rewrite(name) : name
            guard rewritten?.utf8.count ?? 0 <= Self.longestName else {
                throw ConnectError(
                    .record, "the topic's name has more than \(Self.longestName) bytes")
            }
            return rewritten
        }
    }
}
