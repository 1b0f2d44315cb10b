internal import ApusArguments
internal import Testing

@Suite("Collecting the options that a command declares")
struct OptionsTests {
    private func parse(_ line: String, endsAtOperand: Bool = false) throws(UsageError) -> Options {
        let known = [
            Option("--json"), Option("--max", "N", or: ["-c"]),
            Option("--config", "NAME=VALUE", repeats: true),
            Option("--topic", "TOPIC", or: ["-t"]).asOperand,
        ]
        return try Options(
            line.split(separator: " ").map(String.init), known: known,
            advice: ["--password": "; use a file"], endsAtOperand: endsAtOperand)
    }

    @Test("a value has four forms", arguments: ["--max 7", "--max=7", "-c 7", "-c7"])
    func forms(line: String) throws {
        let options = try parse(line)
        #expect(try options.value("--max", expecting: "a number") { Int($0) } == 7)
        #expect(options.has("--max") && !options.has("--json") && options.operands.isEmpty)
    }

    @Test("operands and repeated values keep their order, and a switch may be repeated")
    func order() throws {
        let options = try parse("a --json --config x=1 -t b --config=y=2 --json - -- --max")
        #expect(options.operands == ["a", "b", "-", "--max"])
        #expect(options.texts("--config") == ["x=1", "y=2"])
        #expect(options.has("--json") && options.text("--max") == nil)
    }

    @Test("the first operand can begin another program's command line")
    func innerCommand() throws {
        let options = try parse("--json make -- --max 1", endsAtOperand: true)
        #expect(options.operands == ["make", "--", "--max", "1"])
    }

    @Test(
        "the first mistake is the error",
        arguments: [
            ("--jsno --max", "there is no option --jsno; did you mean --json?"),
            ("--password=secret", "there is no option --password; use a file"),
            ("-topic=a", "there is no option -topic; did you mean --topic?"),
            ("--json=1 --jsno", "--json takes no value; leave the value out"),
            ("-c", "--max needs a value: N"),
            ("-c1 --max 2", "--max is given twice; leave one out"),
        ])
    func mistakes(line: String, reason: String) {
        #expect(throws: UsageError(reason: reason)) { try parse(line) }
    }

    @Test("a command can refuse a value, and options that exclude each other")
    func refusals() throws {
        let options = try parse("--json --max x")
        try options.refuse("--json", with: "--config")
        #expect(throws: UsageError(reason: "--json cannot be combined with --max")) {
            try options.refuse("--json", with: "--config", "--max")
        }
        #expect(throws: UsageError(reason: "--max x: a number expected")) {
            try options.value("--max", expecting: "a number") { Int($0) }
        }
    }
}
