internal import ApusArguments
internal import ApusPrimitives

/// The topics that `--topic` and `--exclude-topic` choose, by names and glob patterns.
package struct TopicChoice {
    /// Empty for all topics.
    package let included: [String]
    private let excluded: [String]

    package init(included: [String], excluded: [String]) {
        self.included = included
        self.excluded = excluded
    }

    var isEverything: Bool { included.isEmpty && excluded.isEmpty }

    /// The chosen topics, unless only a list of all topics can tell which they are.
    var names: [String]? {
        // No topic's name has one of these characters.
        let hasPattern = included.joined().contains { "*?[".contains($0) }
        return included.isEmpty || hasPattern ? nil : included
    }

    func contains(_ name: String) -> Bool {
        (included.isEmpty || included.contains { Glob.matches($0, name) })
            && !excluded.contains { Glob.matches($0, name) }
    }

    /// The first `--topic` that matches none of the names.
    func unmatched(among names: [String]) -> String? {
        included.first { pattern in !names.contains { Glob.matches(pattern, $0) } }
    }

    /// Throws if a `--topic` matches none of the names, since it is probably misspelt.
    func expectMatches(among names: [String], in place: String) throws {
        guard let pattern = unmatched(among: names) else { return }
        throw BackupFailure(
            "no topic matches \(pattern) in \(place)" + pattern.suggestion(among: names))
    }
}
