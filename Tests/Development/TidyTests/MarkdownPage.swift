import Foundation

/// A Markdown file, parsed just far enough to find its prose, links and headings.
struct MarkdownPage: Sendable {
    /// A line outside code blocks.
    struct Line: Sendable {
        let number: Int
        let text: String
        /// The same without its `code spans`.
        let prose: String
    }

    /// From the repository's root.
    let path: String
    let lineCount: Int
    private(set) var lines: [Line] = []

    init(path: String, text: String) {
        self.path = path
        let all = text.components(separatedBy: "\n")
        lineCount = all.count - (all.last == "" ? 1 : 0)
        var (isFenced, isInSpan, isInParagraph) = (false, false, false)
        for (index, line) in all.enumerated() {
            let content = line.drop { $0 == " " }
            if content.hasPrefix("```") { isFenced.toggle() }
            if isFenced || content.isEmpty || content.hasPrefix("```") {
                (isInSpan, isInParagraph) = (false, false)
                continue
            }
            // An indented line is code, unless it continues a paragraph.
            if line.hasPrefix("    "), !isInParagraph { continue }
            isInParagraph = true
            var prose = ""
            for character in line {
                if character == "`" { isInSpan.toggle() }
                prose.append(isInSpan || character == "`" ? " " : character)
            }
            lines.append(Line(number: index + 1, text: line, prose: prose))
        }
    }

    /// The targets of inline links and images, of link definitions, and of `src` and `href`.
    var links: [(line: Line, target: String)] {
        lines.flatMap { line in
            let openers = ["](", "src=\"", "href=\""] + (line.prose.hasPrefix("[") ? ["]: "] : [])
            return openers.flatMap { line.prose.components(separatedBy: $0).dropFirst() }
                .map { (line, String($0.prefix { !") \"".contains($0) })) }
        }
    }

    /// The anchors that GitHub gives the headings. A repeated heading gets `-1`, `-2` and so on.
    var anchors: Set<String> {
        var counts: [String: Int] = [:]
        var anchors: Set<String> = []
        for line in lines where line.text.hasPrefix("#") {
            let title = line.text.drop { $0 == "#" }.trimmingCharacters(in: .whitespaces)
            let name = title.lowercased()
                .filter { $0.isLetter || $0.isNumber || " -_".contains($0) }
                .replacingOccurrences(of: " ", with: "-")
            anchors.insert(counts[name].map { "\(name)-\($0)" } ?? name)
            counts[name, default: 0] += 1
        }
        return anchors
    }

    func at(_ line: Line, _ message: String) -> String { "\(path):\(line.number): \(message)" }
}

extension SourceTree {
    /// Every Markdown file outside hidden folders.
    static let pages = pages(in: "")

    static func exists(_ path: String) -> Bool {
        FileManager.default.fileExists(atPath: root + "/" + path)
    }

    private static func pages(in folder: String) -> [MarkdownPage] {
        let names =
            (try? FileManager.default.contentsOfDirectory(atPath: root + "/" + folder)) ?? []
        return names.sorted().filter { !$0.hasPrefix(".") }.flatMap { name -> [MarkdownPage] in
            let path = folder + name
            guard name.hasSuffix(".md") else {
                return name.contains(".") ? [] : pages(in: path + "/")
            }
            return text(path).map { [MarkdownPage(path: path, text: $0)] } ?? []
        }
    }
}
