internal import ApusAdministration
internal import ApusBrokerHarness
internal import ApusPrimitives
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("Files as Windows and editors save them") struct SavedFileTests {
    /// `text` with CRLF, with and without a byte-order mark.
    private func forms(of text: String) throws -> [Bytes] {
        let saved = text.replacingOccurrences(of: "\n", with: "\r\n")
        return [Bytes("\u{feff}" + saved), Bytes(saved)]
    }

    private func run(_ line: String, _ input: Bytes, at desk: Desk) async -> Outcome {
        await desk.run(line) { shell in
            shell = Shell.inMemory("/", input: [input])
            shell.bootstrapServers = desk.broker.address
        }
    }

    @Test("records, settings and plans are read as they were meant")
    func recordsAndSettings() async throws {
        let desk = try Desk()
        let inputs =
            try forms(of: "k1:päid\n\nk1:NULL\n").map { ("-K : --null NULL", $0) }
            + forms(of: "{\"key\":\"k1\",\"value\":\"päid\"}\n \n{\"key\":\"k1\",\"value\":null}\n")
            .map { ("--from-json", $0) }
        for (number, (options, input)) in inputs.enumerated() {
            let outcome = await run("produce t --details \(options)", input, at: desk)
            #expect(
                outcome.lines == [
                    "line 1: t-0 offset \(2 * number)", "line 3: t-0 offset \(2 * number + 1)",
                    "2 records acknowledged",
                ], "\(outcome.errors)")
        }
        let expected = inputs.flatMap { _ in ["k1 5 päid", "k1 -1 NULL"] }
        #expect(
            await desk("consume t --format %k\\t%S\\t%s\\n").map { $0.replacing("\t", with: " ") }
                == expected)

        let path = desk.place.path + "/saved"
        for form in try forms(of: "bootstrap.servers=\(desk.broker.address)\n") {
            try desk.place.write(form, to: "saved")
            let outcome = await desk.run("topic list --names --command-config \(path)") {
                $0.bootstrapServers = "127.0.0.1:1"
            }
            #expect(outcome.lines == ["t"], "\(outcome.errors)")
        }
        for form in try forms(
            of: "{\"partitions\":\n[{\"topic\":\"t\",\"partition\":0,\"replicas\":[7]}]}")
        {
            try desk.place.write(form, to: "saved")
            let plan = try? ReassignmentFile.read(path, PosixFileSystem())
            #expect(plan.map { Array($0.values) } == [[BrokerID(7)]])
        }

        let wrong = await run("produce t -K :", Bytes("a:1\n\nb\n"), at: desk)
        #expect(wrong.errors.contains("line 3 has no \":\""))
        _ = await run("produce raw --raw", Bytes("\u{feff}a\r\n"), at: desk)
        #expect(await desk("consume raw --format %S") == ["5"])
    }

    @Test("another encoding is refused with the one to save in, and nothing is written")
    func otherEncodings() async throws {
        let desk = try Desk()
        let wide = Bytes("\u{feff}a=b\r\n".utf16.flatMap { [UInt8($0 & 0xff), UInt8($0 >> 8)] })
        let latin1 = Bytes(Array("gr".utf8) + [0xfc, 0x6e, 0x0d, 0x0a])
        let path = desk.place.path + "/saved"
        await desk("topic create t")
        for (line, input) in [
            ("produce t", wide), ("topic list --command-config \(path)", wide), ("sql", wide),
            ("user set a --mechanism SCRAM-SHA-256", latin1),
            ("user set a --mechanism SCRAM-SHA-256 --password-file \(path)", latin1),
        ] {
            try desk.place.write(input, to: "saved")
            let outcome = await run(line, input, at: desk)
            #expect(outcome.code != .success && outcome.errors.contains("UTF-8"), "\(line)")
        }
        #expect(await desk("consume t") == [])
    }

    @Test("a password is the same in a file, on standard input and in the client's settings")
    func passwords() async throws {
        let desk = try Desk.secure()
        var users: [String] = []
        for (number, form) in try forms(of: "grün\n").enumerated() {
            try desk.place.write(form, to: "password")
            let options = "--mechanism SCRAM-SHA-256"
            await desk("user set f\(number) \(options) --password-file \(desk.place.path)/password")
            #expect(await run("user set i\(number) \(options)", form, at: desk).code == .success)
            users += ["f\(number)", "i\(number)"]
        }
        try await eventually { await desk("user list").count > users.count }
        for user in users {
            let file = try desk.file(
                .saslPlain,
                [
                    "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=SCRAM-SHA-256",
                    "sasl.username=\(user)", "sasl.password=grün",
                ])
            await desk("topic list --command-config \(file)")
        }
        let blank = await desk.run("user set b --mechanism SCRAM-SHA-256", input: "hush \r\n")
        #expect(blank.errors.contains("starts or ends with a blank"))
    }
}
