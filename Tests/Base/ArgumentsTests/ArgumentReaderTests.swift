internal import ApusArguments
internal import Testing

@Suite("Reading arguments from left to right")
struct ArgumentReaderTests {
    /// Reads a line on which the options `--set`, `--max` and `-c` have values.
    private func read(_ line: String, _ syntax: ArgumentReader.Syntax) -> [String] {
        var reader = ArgumentReader(line.split(separator: " ").map(String.init), syntax: syntax)
        var found: [String] = []
        while let argument = reader.next() {
            switch argument {
            case .option(let name) where ["--set", "--max", "-c"].contains(name):
                found.append("\(name)(\(reader.value() ?? "nil"))")
            case .option(let name): found.append("option \(name)")
            case .operand(let operand): found.append("operand \(operand)")
            }
        }
        return found
    }

    @Test(
        "both syntaxes agree on separate values, switches and operands",
        arguments: [
            ("a --max 1 --all b", ["operand a", "--max(1)", "option --all", "operand b"]),
            ("--max --all", ["--max(--all)"]), ("--max -- --all", ["--max(--)", "option --all"]),
            ("--max", ["--max(nil)"]), ("-", ["operand -"]),
            ("--set=a=b c", ["--set(a=b)", "operand c"]), ("--set= c", ["--set()", "operand c"]),
        ])
    func common(line: String, expected: [String]) {
        #expect(read(line, .getopt) == expected)
        #expect(read(line, .wholeWords(attaching: ["--set"])) == expected)
    }

    @Test("getopt's syntax attaches values, and its options end at the first --")
    func getopt() {
        #expect(read("--max=1 -c2 -c=3", .getopt) == ["--max(1)", "-c(2)", "-c(=3)"])
        #expect(read("-- --max --", .getopt) == ["operand --max", "operand --"])
        #expect(read("a --", .getopt) == ["operand a"])
    }

    @Test("with whole words, other attached values and -- are options of their own")
    func wholeWords() {
        #expect(
            read("--max=1 -c2 -- --all", .wholeWords(attaching: ["--set"]))
                == ["option --max=1", "option -c2", "option --", "option --all"])
    }

    @Test("an attached value that nobody took does not go to the next option")
    func untaken() { #expect(read("--all=1 --max 2", .getopt) == ["option --all", "--max(2)"]) }

    private func number(_ values: [String], from minimum: Int8?) throws(UsageError) -> Int8 {
        var reader = ArgumentReader(["--max"] + values)
        _ = reader.next()
        return try reader.number(from: minimum)
    }

    @Test("a number may be negative, or equal to its minimum")
    func numbers() throws {
        #expect(try number(["-128"], from: nil) == -128)
        #expect(try number(["1"], from: 1) == 1)
    }

    @Test(
        "a number that is missing, malformed or out of range is refused",
        arguments: [
            ([], "--max needs a value: a number from 1"),
            (["x"], "--max x: a number from 1 expected"),
            (["0"], "--max 0: a number from 1 expected"),
            (["128"], "--max 128: a number from 1 expected"),
        ] as [([String], String)])
    func wrongNumbers(values: [String], reason: String) {
        #expect(throws: UsageError(reason: reason)) { try number(values, from: 1) }
    }

    @Test("an unknown argument is named as it was written")
    func unknown() {
        var reader = ArgumentReader(["--all=1"], syntax: .getopt)
        _ = reader.next()
        #expect(reader.unknown.reason == "unknown argument '--all=1'")
    }
}
