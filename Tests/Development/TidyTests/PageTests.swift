import Testing

@Suite("The docs are short, link to what exists, and describe the present")
struct PageTests {
    private func report(_ violations: [String]) {
        if !violations.isEmpty { Issue.record("\(violations.joined(separator: "\n"))") }
    }

    @Test("pages are found at every depth")
    func found() {
        let expected = [
            "README.md", "docs/internals/testing.md", "Sources/Broker/Server/README.md",
        ]
        #expect(Set(SourceTree.pages.map(\.path)).isSuperset(of: expected))
    }

    @Test("every link leads to a file and heading that exist")
    func links() { report(PageChecks.deadLinks(in: SourceTree.pages, exists: SourceTree.exists)) }

    @Test("no page names a commit")
    func hashes() { report(SourceTree.pages.flatMap(PageChecks.hashes)) }

    @Test("no page has a date in its prose")
    func dates() { report(SourceTree.pages.flatMap(PageChecks.dates)) }

    @Test("a page has at most 350 lines, and a module's README fewer than 40")
    func lengths() { report(SourceTree.pages.flatMap(PageChecks.excessLength)) }
}

@Suite("The checks of the docs reject bad samples and accept good ones")
struct PageCheckTests {
    private func page(_ text: String) -> MarkdownPage {
        MarkdownPage(path: "docs/a.md", text: text)
    }

    @Test(
        "dead links",
        arguments: [
            ("[x](gone.md)", 1), ("![x](gone.png)", 1), ("<img src=\"gone.png\">", 1),
            ("[x]: gone.md", 1), ("[x](b.md#gone)", 1), ("[x](#gone)", 1), ("[x](b.md#code)", 1),
            ("[x](b.md#twice-2)", 1), ("[x](../../docs/b.md)", 1), ("[`x`\ny](gone.md)", 1),
            ("[x](c.md) and [y](d.md)", 2), ("- a\n    [x](gone.md)", 1),
            ("[x](b.md)", 0), ("[x](../docs/./b.md#whats-in-logdirs)", 0), ("[x](b.md#twice-1)", 0),
            ("# Here\n[x](#here)", 0), ("[x](https://example.org/gone)", 0), ("`[x](gone.md)`", 0),
            ("```\n[x](gone.md)\n```", 0), ("a\n\n    [x](gone.md)", 0),
        ])
    func links(text: String, count: Int) {
        let other = "# What's in `log.dirs`?\n## Twice\n## Twice\n```\n# code\n```\n"
        let pages = [page(text), MarkdownPage(path: "docs/b.md", text: other)]
        let dead = PageChecks.deadLinks(in: pages) { pages.map(\.path).contains($0) }
        #expect(dead.count == count)
    }

    @Test(
        "commit hashes",
        arguments: [
            ("Measured at 12ab34c.", 1), ("Since `12ab34c`", 1), ("| 12ab34c | 3 |", 1),
            ("From 1234567 on", 1), (String(repeating: "a1", count: 20), 1),
            ("A defaced page", 0), ("1,048,576 or `1048576`", 0), ("| rate | 6391617 |", 0),
            ("    id=12ab34c", 0), ("`#16076540782e6f7267`", 0),
        ])
    func hashes(text: String, count: Int) {
        #expect(PageChecks.hashes(in: page(text)).count == count)
    }

    @Test(
        "dates",
        arguments: [
            ("On 2020-01-31.", 1), ("## Results (2020-01-31)", 1), ("On 31 January", 1),
            ("Since January 2020", 1), ("`--from 2020-01-31`", 0), ("    2020-01-31 info", 0),
            ("May be empty", 0), ("KIP-848, or 4.0-IV3", 0),
        ])
    func dates(text: String, count: Int) {
        #expect(PageChecks.dates(in: page(text)).count == count)
    }

    @Test(
        "long pages",
        arguments: [
            ("docs/a.md", 351, 1), ("docs/a.md", 350, 0), ("docs/config.md", 900, 0),
            ("Sources/A/README.md", 40, 1), ("Sources/A/README.md", 39, 0),
            ("Benchmarks/README.md", 40, 1), ("README.md", 40, 0),
        ])
    func lengths(path: String, lines: Int, count: Int) {
        let page = MarkdownPage(path: path, text: String(repeating: "line\n", count: lines))
        #expect(PageChecks.excessLength(of: page).count == count)
    }
}
