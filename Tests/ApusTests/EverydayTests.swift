internal import ApusArguments
internal import ApusBrokerHarness
internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("apus in everyday use") struct EverydayTests {
    private let desk: Desk

    /// Topic "old" has the values 1, 4, 5 in partition 0 and 2, 3, 6 in partition 1. Each is its own timestamp.
    init() async throws {
        desk = try Desk()
        await desk("topic create old --partitions 2 --config segment.ms=1d")
        for (partition, times) in [[1, 4, 5], [2, 3, 6]].enumerated() {
            let lines = times.map { "{\"value\":\"\($0)\",\"timestamp\":\($0)}\n" }
            await desk("produce old --from-json -p \(partition)", input: lines.joined())
        }
    }

    @Test("a size may have a unit, and one without is not rounded")
    func sizes() async {
        for (given, stored) in [("1.5GiB", "1610612736"), ("9007199254740993", "9007199254740993")]
        {
            let outcome = await desk.run("config set --topic old retention.bytes=\(given)")
            #expect(outcome.output.contains("retention.bytes=\(stored)"))
        }
    }

    @Test("the list of topics has records, size, rate and the worst lag, and can be sorted")
    func figures() async throws {
        await desk(
            "produce new --from-json",
            input: #"{"value":"","timestamp":\#(PosixClock().wall().rawValue + 600_000)}"#)
        await desk("group reset-offsets slow --topic old --to-offset 1 --execute")
        await desk("group reset-offsets fast --topic old --to-offset 2 --execute")
        let rows = try await desk.run("topic list --sort records --json").objects()
        let figures = rows.map { row in
            ["records", "recordsLastMinute", "worstLag", "bytes"].map { row[$0] as? Int }
        }
        #expect(figures.map { Array($0.prefix(3)) } == [[6, 0, 4], [1, 1, nil]])
        // A batch's header, and one empty record.
        #expect(figures.last?[3] == 61 + 7)
        #expect(
            await desk("group list --sort lag").dropFirst() == [
                "slow Empty classic - 1 0 4", "fast Empty classic - 1 0 2",
            ])
        #expect(await desk("cluster --wait-healthy").last == "healthy")
    }

    @Test("records are chosen by place, pattern and text, also in the words of kcat and Kafka")
    func choosing() async {
        await desk("-P -t other -K: -H h=x", input: "key:7\n")
        for (line, expected) in [
            ("consume old --from -1", "5 6"), ("consume old --from -9 -p 0", "1 4 5"),
            ("consume o* --by-time", "1 2 3 4 5 6 7"), ("consume old other --from 1h", "7"),
            ("consume o* --grep ke", "7"), ("consume old --grep 3 --exactly 1", "3"),
            ("-C -t old -p1 -o -2 -c 1 -e", "3"),
            (#"consume other -f %t/%p@%o\n%k=%s,%K,%h%%"#, "other/0@0 key=7,3,h=x%"),
            ("consume --topic other --follow --from-beginning --max-messages 1", "7"),
            ("consume old other -G g", "1 4 5 2 3 6 7"), ("topics ls --names", "old other"),
            ("topic --list --names", "old other"),
        ] {
            #expect(await desk(line).joined(separator: " ") == expected, "\(line)")
        }
    }

    @Test("merging by time waits for a partition whose records take several fetches")
    func merging() async {
        let large = String(repeating: "x", count: 600_000)
        for (time, partition) in [(7, 0), (8, 0), (9, 1)] {
            await desk(
                "produce old --from-json -p \(partition) -H h=\(large)",
                input: "{\"value\":\"\(time)\",\"timestamp\":\(time)}")
        }
        #expect(await desk("consume old --by-time").joined() == "123456789")
    }

    @Test("produce takes what consume prints, says that a topic is new, and where each line went")
    func roundTrip() async {
        let line =
            #"{"topic":"t","partition":0,"offset":0,"timestamp":5,"key":{"base64":"/wA="},"value":null,"headers":[["a\n",null]]}"#
        #expect(await desk.run("produce t --from-json", input: line).errors.contains("was created"))
        #expect(await desk("consume t --json") == [line])
        let sent = await desk.run("produce old -p 1 --details", input: "a\nb\nc")
        #expect(
            sent.errors.isEmpty
                && sent.lines.dropLast() == (1...3).map { "line \($0): old-1 offset \($0 + 2)" })
    }

    @Test("a copy in another cluster has the same records, partitions and settings")
    func copy() async throws {
        let other = try Desk()
        await desk("produce old -K: -H h=x --null -", input: "key:-\n")
        #expect(await desk("copy old --to \(other.broker.address)") == ["7 records copied"])
        #expect(await other("consume old --json") == desk("consume old --json"))
        #expect(await other("config get --topic old").last == "segment.ms 86400000 itself")
        await desk("produce narrow", input: "0\n")
        await desk("copy old narrow --append")
        #expect(await desk("consume narrow").count == 8)
    }

    @Test("records and topics are deleted only with --execute, or after a yes")
    func deleting() async {
        await desk("topic delete-records old --before latest")
        #expect(
            await desk("topic delete-records old:0 --before -1 --execute").last == "old 0 0 2 2 yes"
        )
        #expect(await desk.run("topic delete old") { $0.ask = { _, _ in "" } }.code == .failed)
        #expect(await desk("consume old") == ["5", "2", "3", "6"])
        _ = await desk.run("topic delete old") {
            $0.ask = { question, _ in question.contains("4 records") ? "y" : "n" }
        }
        #expect(await desk("topic list --names").isEmpty)
    }
}

@Suite("What apus shows") struct HelpTests {
    @Test("each command's help fits 80 columns, names all options, and has examples that parse")
    func help() throws {
        let nested = Apus.families.flatMap { family in
            family.commands.map { (word: "\(family.word) \($0.word)", command: $0.command) }
        }
        var texts = [ClusterOptions.help, apus("--help").output, apus("log", "--help").output]
        for (name, command) in Apus.commands + nested {
            texts.append(command.help)
            for option in command.options where !option.isOperand {
                #expect(command.help.contains(option.name), "\(name) \(option.name)")
            }
            let examples = command.help.split(separator: "\n").filter { $0.hasPrefix("  $ ") }
            #expect(!examples.isEmpty, "\(name)")
            for example in examples {
                let start = try #require(example.range(of: "apus \(name)")).upperBound
                let words = example[start...].matches(of: /'[^']*'?|"[^"]*"|[^ ]+/).map {
                    String($0.output)
                }
                #expect(throws: Never.self, "\(example)") {
                    _ = try command.init(
                        Options(words, known: ClusterOptions.known + command.options))
                }
            }
        }
        #expect(texts.flatMap { $0.split(separator: "\n") }.filter { $0.count > 80 } == [])
    }

    @Test("--human rounds counts and sizes, but no offsets")
    func human() {
        let cells: [Cell] = [
            .count(999), .count(1_250_000), .bytes(1536), .bytes(.max), .bytes(nil), .number(5000),
        ]
        #expect(
            cells.map { $0.shown(isHuman: true) } == [
                "999", "1.2M", "1.5 KiB", "8388607.9 TiB", "-", "5000",
            ])
    }
}
