import Testing

@Suite("The guides show code that compiles")
struct GuideTests {
    /// Lines without their indentation and with single spaces; empty ones are left out.
    private static func words(_ lines: some Sequence<some StringProtocol>) -> [String] {
        lines.map { $0.split(separator: " ").joined(separator: " ") }.filter { !$0.isEmpty }
    }

    /// What stands between "```swift" and "```".
    private static func snippets(in guide: String) -> [[String]] {
        var snippets: [[String]] = []
        var isInside = false
        for line in guide.split(separator: "\n") {
            if line.hasPrefix("```") {
                isInside = line == "```swift"
                if isInside { snippets.append([]) }
            } else if isInside {
                snippets[snippets.count - 1].append(String(line))
            }
        }
        return snippets.map(words)
    }

    @Test(
        "each piece of Swift in a guide is part of a program in Examples",
        arguments: [
            "README.md", "docs/library/store.md", "docs/client/guide.md",
            "docs/client/producing.md", "docs/client/consuming.md",
            "docs/library/embedded-broker.md", "docs/library/store-backups.md",
            "docs/library/store-archives.md", "docs/tutorials/swift-service.md",
            "docs/library/typed-records.md", "docs/library/keys-and-tables.md",
            "docs/library/choosing.md", "docs/library/event-log.md", "docs/library/stream-jobs.md",
            "docs/library/replicated-state.md",
            "Sources/Events/EventsState/ApusEventsState.docc/ApusEventsState.md",
            "docs/library/schemas.md", "docs/library/sql.md", "docs/operating/connectors.md",
            "Sources/Registry/SchemaClient/ApusSchemaClient.docc/ApusSchemaClient.md",
            "Sources/LogCore/LogCore.docc/LogCore.md",
            "Sources/Clients/Client/ApusClient.docc/ApusClient.md",
            "Sources/Broker/Server/ApusServer.docc/ApusServer.md",
            "Sources/Base/JSON/ApusJSON.docc/ApusJSON.md",
            "Sources/Events/Events/ApusEvents.docc/ApusEvents.md",
            "Sources/Events/EventsClient/ApusEventsClient.docc/ApusEventsClient.md",
            "Sources/Events/EventsNode/ApusEventsNode.docc/ApusEventsNode.md",
        ])
    func snippets(path: String) throws {
        let snippets = Self.snippets(in: try #require(SourceTree.text(path)))
        #expect(!snippets.isEmpty)
        let programs = SourceTree.examples.map { Self.words($0.lines) }
        for snippet in snippets where !programs.contains(where: { $0.contains(snippet) }) {
            Issue.record(
                "not in Examples as it stands in \(path):\n\(snippet.joined(separator: "\n"))")
        }
    }
}
