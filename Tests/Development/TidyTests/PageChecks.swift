import Foundation

/// The rules for Markdown pages. Each returns one message per violation.
enum PageChecks {
    private static let generated = [
        "docs/config.md", "docs/reference/commands.md", "docs/reference/connector-settings.md",
        "Benchmarks/RESULTS.md", "Benchmarks/KAFKA.md",
    ]
    private static let months: Set<Substring> = [
        "January", "February", "March", "April", "May", "June", "July", "August", "September",
        "October", "November", "December",
    ]

    /// Links to files that do not exist, and to headings that a page does not have. URLs are not checked.
    static func deadLinks(in pages: [MarkdownPage], exists: (String) -> Bool) -> [String] {
        let anchors = Dictionary(uniqueKeysWithValues: pages.map { ($0.path, $0.anchors) })
        return pages.flatMap { page in
            page.links.compactMap { line, target -> String? in
                if target.contains("://") || target.hasPrefix("mailto:") { return nil }
                let parts = target.components(separatedBy: "#")
                let path = parts[0].isEmpty ? page.path : resolve(parts[0], from: page.path)
                guard let path, exists(path) else {
                    return page.at(line, "no such file: \(target)")
                }
                if parts.count > 1, anchors[path]?.contains(parts[1]) == false {
                    return page.at(line, "no such heading: \(target)")
                }
                return nil
            }
        }
    }

    /// The path from the repository's root; nil if the link leaves the repository.
    private static func resolve(_ link: String, from page: String) -> String? {
        var path = link.hasPrefix("/") ? [] : Array(page.split(separator: "/").dropLast())
        for part in link.split(separator: "/") where part != "." {
            if part != ".." {
                path.append(part)
            } else if path.popLast() == nil {
                return nil
            }
        }
        return path.joined(separator: "/")
    }

    /// Commit hashes, also in code spans. A hash of digits only is told from a figure by its place: prose
    /// writes 1,048,576, so seven digits in a row count unless they are in a code span or a table.
    static func hashes(in page: MarkdownPage) -> [String] {
        page.lines.flatMap { line in
            let mixed = words(line.text).filter { word in
                ((7...12).contains(word.count) || word.count == 40)
                    && word.allSatisfy { "0123456789abcdef".contains($0) }
                    && word.contains(where: \.isLetter) && word.contains(where: \.isNumber)
            }
            let digits = words(line.text.hasPrefix("|") ? "" : line.prose).filter {
                $0.count == 7 && $0.allSatisfy(\.isNumber)
            }
            return (mixed + digits).map { page.at(line, "a commit hash: \($0)") }
        }
    }

    /// Dates such as 2020-01-31, 31 January and January 2020. In a code span a date is an example.
    static func dates(in page: MarkdownPage) -> [String] {
        page.lines.compactMap { line in
            let numeric = line.prose.split { !$0.isNumber && $0 != "-" }.contains {
                $0.split(separator: "-").map(\.count) == [4, 2, 2]
            }
            let words = words(line.prose)
            let named = zip(words, words.dropFirst()).contains { first, second in
                (months.contains(first) && Int(second) != nil)
                    || (Int(first) != nil && months.contains(second))
            }
            return numeric || named ? page.at(line, "a date") : nil
        }
    }

    static func excessLength(of page: MarkdownPage) -> [String] {
        if generated.contains(page.path) { return [] }
        let parts = page.path.split(separator: "/")
        let isOfModule =
            page.path == "Benchmarks/README.md"
            || (parts.count == 3 && ["Sources", "Tests"].contains(parts[0])
                && parts[2] == "README.md")
            || ModuleGraph.declared.modules.contains {
                page.path == "Sources/\($0.folder)/README.md"
            }
        let limit = isOfModule ? 39 : 350
        if page.lineCount <= limit { return [] }
        return ["\(page.path) has \(page.lineCount) lines, more than \(limit)"]
    }

    private static func words(_ text: String) -> [Substring] {
        text.split { !$0.isLetter && !$0.isNumber }
    }
}
