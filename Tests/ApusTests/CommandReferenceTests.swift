internal import ApusTestSupport
internal import Testing

@testable internal import apus

@Suite("The reference of commands") struct CommandReferenceTests {
    private func help(_ words: String) async -> String {
        let shell = Shell.inMemory("/")
        let code = await Apus.run(words.split(separator: " ").map(String.init) + ["--help"], shell)
        #expect(code == .success, "\(words)")
        return Outcome(code, shell).output
    }

    private func section(_ title: String, _ text: String) -> [String] {
        ["", "## \(title)", "", "```text", text.replacing(/\s+$/, with: ""), "```"]
    }

    @Test("the manual has the help of every command") func page() async throws {
        var helps = Apus.commands.map { ($0.word, $0.command.help) }
        for family in Apus.families {
            helps += family.commands.map { ("\(family.word) \($0.word)", $0.command.help) }
        }
        for word in ["dev", "log"] { helps.append((word, await help(word))) }
        try expectGenerated(
            "docs/reference/commands.md",
            [
                "# Every command", "",
                "This page is generated from `apus --help`. [The `apus` command](command-line.md) explains how the commands are used.",
            ] + section("Overview", await help("")) + section("Common options", ClusterOptions.help)
                + helps.sorted { $0.0 < $1.0 }.flatMap { section("`apus \($0)`", $1) })
    }
}
