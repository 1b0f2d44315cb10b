internal import ApusPrimitives
internal import ApusTestSupport
internal import Testing

@testable internal import apus

@Suite("Input that has two readings is read exactly, or refused") struct TwoReadingsTests {
    private let desk: Desk

    init() throws { desk = try Desk() }

    @Test("separators and formats have kcat's escapes")
    func escapes() async {
        await desk(#"produce t -K \t"#, input: "a\tone\n")
        await desk(#"produce t -K \x1f"#, input: "b\u{1f}two\n")
        await desk(#"produce t -K \"#, input: "c\\three\n")
        #expect(await desk.run(#"consume t -K \t"#).output == "a\tone\nb\ttwo\nc\tthree\n")
        #expect(
            await desk.run(#"consume t -c 1 -f %k\x1fa\\n%%%s\n"#).output == "a\u{1f}a\\n%one\n")
        for line in [#"produce t -K \0"#, #"consume t -K \xg"#, #"consume t -f %s\e"#] {
            #expect(await desk.run(line).errors.contains("is not an escape"), "\(line)")
        }
    }

    @Test("a time is not taken for an offset, nor seconds for milliseconds, nor months for minutes")
    func times() async {
        await desk("produce t", input: "one\n")
        #expect(await desk("consume t --from s@1714559400000") == ["one"])
        for (line, advice) in [
            ("consume t --from 1714559400000", "s@MILLISECONDS"),
            ("consume t --from 20240501", "s@MILLISECONDS"),
            ("copy t u --from 1714559400", "s@MILLISECONDS"),
            ("consume t --from s@1714559400", "a time such as"),
            ("group reset-offsets g --topic t --to-datetime 1714559400", "milliseconds since"),
            ("group reset-offsets g --topic t --to-datetime 20240501", "milliseconds since"),
            ("group reset-offsets g --topic t --to-datetime 20240501103000", "milliseconds since"),
            ("topic delete-records t --before s@1714559400000000 --execute", "a time such as"),
            ("topic delete-records t --before 6M --execute", "an age such as"),
        ] {
            let outcome = await desk.run(line)
            #expect(outcome.code != .success && outcome.errors.contains(advice), "\(line)")
        }
    }

    @Test("JSON that is not meant as a schema does not become one that allows everything")
    func schemaFiles() async throws {
        func check(_ text: String, _ options: String = "") async throws -> Outcome {
            try desk.place.write(Bytes(text), to: "s.json")
            return await desk.run("schema check --file \(desk.place.path)/s.json \(options)")
        }
        for options in ["", "--type json", "--type avro"] {
            let outcome = try await check(#"{"schema": "\"long\"", "references": []}"#, options)
            #expect(outcome.code != .success && outcome.errors.contains("jq -r .schema"))
        }
        #expect(try await check(#"{"total": 12}"#).errors.contains("add --type json"))
        #expect(try await check(#"{"minimum": 12}"#, "--type json").output == "valid\n")
        #expect(try await check(#"{"type": "object", "schema": "x"}"#).output == "valid\n")
        #expect(try await check("{}").output == "valid\n")
    }
}
