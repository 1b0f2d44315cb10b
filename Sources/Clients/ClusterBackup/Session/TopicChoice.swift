internal import ApusArguments
internal import Glibc

/// The topics that `--topic` and `--exclude-topic` choose, by names and glob patterns.
struct TopicChoice {
    static let options = [
        Option("--topic", "TOPIC", repeats: true, or: ["-t"]),
        Option("--exclude-topic", "TOPIC", repeats: true),
    ]

    /// Empty for all topics.
    let included: [String]
    private let excluded: [String]

    init(_ options: Options) {
        included = options.texts("--topic")
        excluded = options.texts("--exclude-topic")
    }

    var isEverything: Bool { included.isEmpty && excluded.isEmpty }

    func contains(_ name: String) -> Bool {
        (included.isEmpty || included.contains { Self.matches($0, name) })
            && !excluded.contains { Self.matches($0, name) }
    }

    /// The first `--topic` that matches none of the names.
    func unmatched(among names: [String]) -> String? {
        included.first { pattern in !names.contains { Self.matches(pattern, $0) } }
    }

    /// Throws if a `--topic` matches none of the names, since it is probably misspelt.
    func expectMatches(among names: [String], in place: String) throws {
        guard let pattern = unmatched(among: names) else { return }
        throw BackupFailure(
            "no topic matches \(pattern) in \(place)" + pattern.suggestion(among: names))
    }

    private static func matches(_ pattern: String, _ name: String) -> Bool {
        // Safe: fnmatch does not keep the two strings.
        unsafe fnmatch(pattern, name, 0) == 0
    }
}
