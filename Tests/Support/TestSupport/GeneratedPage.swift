internal import Foundation
package import Testing

/// Expects that a page of the manual is what the declarations give. With `REWRITE_PAGES=1` it writes the page.
package func expectGenerated(
    _ path: String, _ lines: [String], at location: SourceLocation = #_sourceLocation
) throws {
    let text = lines.joined(separator: "\n") + "\n"
    if ProcessInfo.processInfo.environment["REWRITE_PAGES"] != nil {
        return try text.write(toFile: inRepository(path), atomically: true, encoding: .utf8)
    }
    let isCurrent = try String(contentsOfFile: inRepository(path), encoding: .utf8) == text
    #expect(
        isCurrent, "\(path) is out of date: run this test with REWRITE_PAGES=1",
        sourceLocation: location)
}

/// The lines of a table in Markdown. Outside code spans, the cells are plain text.
package func markdownTable(_ titles: [String], _ rows: [[String]]) -> [String] {
    func row(_ cells: [String]) -> String {
        let escaped = cells.map { cell in
            cell.components(separatedBy: "`").enumerated().map { index, part in
                index % 2 == 0
                    ? part.replacing("<", with: "&lt;").replacing("*", with: "\\*") : part
            }.joined(separator: "`").replacing("|", with: "\\|")
        }
        return "| " + escaped.joined(separator: " | ") + " |"
    }
    return [row(titles), "|" + String(repeating: "---|", count: titles.count)] + rows.map(row)
}
