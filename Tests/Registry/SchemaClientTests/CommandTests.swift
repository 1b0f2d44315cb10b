import ApusBrokerHarness
import ApusClient
import ApusHTTP
import ApusNetworking
import ApusPrimitives
import ApusSchemaClient
import Foundation
import Testing

@testable import ApusGateway
@testable import apus

/// A broker, registries on it, a folder, and command lines as a person types them.
private final class Desk {
    let broker: TestBroker
    private let folder = NSTemporaryDirectory() + "apus-" + UUID().uuidString
    private var gateways: [Gateway] = []

    init() throws {
        broker = try TestBroker(["transaction.state.log.num.partitions=1"])
        try PosixFileSystem().createDirectory(folder)
    }

    /// The URL of a new registry. Commands use the first.
    func addRegistry() async throws -> String {
        var settings = GatewaySettings()
        (settings.kafka, settings.topic) = (
            KafkaSettings(broker.address), "_schemas\(gateways.count)"
        )
        settings.registry = [
            GatewayListener(endpoint: Endpoint(host: "127.0.0.1", port: 0), isEncrypted: false)
        ]
        (settings.records, settings.threads, settings.writeMilliseconds) = ([], 1, 600_000)
        let (ready, source) = AsyncStream<Never>.makeStream()
        let gateway = try Gateway(settings, world: .posix(log: NoLog())) {
            source.finish()
        } failed: { _ in
            source.finish()
        }
        gateways.append(gateway)
        for await _ in ready {}
        return gateway.registryURLs[0]
    }

    /// On a thread of its own, because stopping blocks.
    func close() async {
        await withCheckedContinuation { [gateways] done in
            Thread.detachNewThread {
                for gateway in gateways { gateway.stop() }
                done.resume()
            }
        }
        PosixFileSystem().removeTree(folder)
    }

    func file(_ name: String, _ text: String) throws -> String {
        try text.write(toFile: "\(folder)/\(name)", atomically: false, encoding: .utf8)
        return "\(folder)/\(name)"
    }

    /// The exit code, the output and then the errors, with single blanks and single quotes.
    func run(
        _ line: String, input: String = "", profile: String? = nil, answer: (() -> String)? = nil
    ) async -> String {
        var shell = Shell(
            files: PosixFileSystem(), input: Input(.memory([Bytes(json(input))])),
            output: Output(.memory),
            errors: Output(.memory), workingDirectory: "/")
        (shell.bootstrapServers, shell.profile) = (broker.address, profile)
        shell.ask = answer.map { answer in { _, _ in answer() } }
        if profile == nil {
            shell.variables["SCHEMA_REGISTRY_URL"] = gateways.first?.registryURLs[0]
        }
        let code = await Apus.run(
            "--timeout 10m \(line)".split(separator: " ").map(String.init), shell)
        let text = String(
            decoding: shell.output.contents.array + shell.errors.contents.array, as: UTF8.self)
        return "\(code.number) "
            + text.split(whereSeparator: \.isWhitespace).joined(separator: " ").replacing(
                "\"", with: "'")
    }

    /// Runs each line, and expects the start of its result.
    func expect(_ steps: [(line: String, start: String)]) async {
        for (line, start) in steps {
            let result = await run(line)
            #expect(result.hasPrefix(start), "\(line)")
        }
    }
}

@Suite("apus and a schema registry") struct CommandTests {
    private let first = record("Order", "id 'long'")
    private let second = record("Order", "id 'long'", "note ['null','string'],'default':null")

    @Test("a reference lies in the context of its referrer, and an empty name is not the defaults")
    func names() async throws {
        let desk = try Desk()
        let registry = try SchemaRegistry(await desk.addRegistry())
        for (subject, symbols) in [("inner", "'NO','YES'"), (":.a:inner", "'YES','NO'")] {
            let text = json("{'type':'enum','name':'I','symbols':[\(symbols)]}")
            try await registry.register(text, subject: subject)
        }
        let middle = try desk.file("m.avsc", record("M", "f 'I'"))
        let outer = try desk.file("o.avsc", record("O", "f 'M'"))
        await desk.expect([("schema register :.a:m \(middle) --reference I=inner:1", "0 ")])
        let decoded = await desk.run("schema decode \(outer) --reference M=:.a:m:1", input: "AA==")
        #expect(decoded == "0 {'f':{'f':'YES'}}")

        let refusal = await failure { try await registry.setMode("READONLY", of: "") }
        #expect(refusal.contains("is empty"))
        await desk.close()
    }

    @Test("schemas are checked, registered, shown, compared, imported and deleted")
    func schemas() async throws {
        let desk = try Desk()
        let (url, other) = (try await desk.addRegistry(), try await desk.addRegistry())
        let (old, new) = (
            try desk.file("1.avsc", "\u{feff}" + first + "\r\n"), try desk.file("2.avsc", second)
        )
        let bad = try desk.file("3.avsc", record("Order", "id 'long'", "size 'int'"))
        let user = try desk.file("user.avsc", json("{'type':'array','items':'Order'}"))
        await desk.expect([
            ("schema check o/v \(old)", "0 compatible"),
            ("schema register o/v \(old)", "0 registered as version 1 of o/v, id 1"),
            (
                "schema register o/v \(old) --json",
                "0 {'subject':'o/v','version':1,'id':1,'new':false}"
            ),
            ("schema check o/v \(bad)", "1 not compatible"),
            ("schema register o/v \(bad)", "1 apus:"),
            (
                "schema check --file \(bad) --against \(old)",
                "1 not compatible READER_FIELD_MISSING_DEFAULT_VALUE at /size"
            ),
            ("schema register o/v \(new)", "0 registered as version 2"),
            (
                "schema register a \(user) --reference Order=o/v:2",
                "0 registered as version 1 of a, id 3"
            ),
            (
                "schema show a --normalize",
                "0 { 'type': 'array', 'items': 'Order' } apus: version 1, id 3 apus: Order refers to"
            ),
            ("schema show --id 9", "1 apus: the registry has no schema 9"),
            ("schema diff o/v", "0 ... { 'name': 'id', 'type': 'long' + }, + { + 'name': 'note',"),
            (
                "schema config o/v --level full",
                "0 NAME VALUE SOURCE level FULL subject mode READWRITE default"
            ),
            ("schema delete o/v --version 1 --dry-run", "0 would delete version 1 of o/v"),
            ("schema delete o/v --version 1", "0 deleted version 1 of o/v"),
            ("schema list", "0 SUBJECT VERSION ID TYPE a 1 3 AVRO o/v 2 2 AVRO"),
            ("schema compare \(url)", "2 apus schema compare: both registries are"),
            (
                "schema compare \(url) --registry \(other)",
                "1 SUBJECT VERSION DIFFERENCE DETAIL a 1 missing id 3"
            ),
            (
                "schema import \(url) --registry \(other)",
                "0 would copy 3 versions, 1 deletion and 1 level"
            ),
            ("schema import \(url) --registry \(other) --execute", "0 copied 3 versions"),
            (
                "schema import \(url) --registry \(other) --execute",
                "0 copied 0 versions, 0 deletions and 0 levels"
            ),
            ("schema compare \(url) --registry \(other)", "0 no difference in 3 versions"),
            (
                "schema list o/v --deleted --registry \(other)",
                "0 SUBJECT VERSION ID TYPE DELETED o/v 1 1 AVRO yes o/v 2 2 AVRO no"
            ),
            (
                "schema register x \(bad) --registry \(other)",
                "0 registered as version 1 of x, id 4"
            ),
            ("schema register y \(user) --reference Order=o/v:2 --normalize", "0 registered"),
            (
                "schema register z \(try desk.file("z.avsc", "\"int\""))",
                "0 registered as version 1 of z, id 4"
            ),
            (
                "schema import \(url) --registry \(other) --execute",
                "1 SUBJECT VERSION DIFFERENCE DETAIL z 1 conflict id 4"
            ),
            ("schema delete z --permanent", "2 apus schema delete: --permanent cannot be undone"),
            ("schema delete z --permanent --execute", "0 deleted version 1 of z for good"),
            ("schema config o/v --unset", "0 NAME VALUE SOURCE level BACKWARD default"),
            (
                "schema list --registry http://127.0.0.1:1",
                "3 apus: the schema registry at http://127.0.0.1:1"
            ),
        ])
        await desk.close()
    }

    @Test("a yes does not delete a version that was registered while the question was open")
    func versionDuringQuestion() async throws {
        let desk = try Desk()
        let url = try await desk.addRegistry()
        let (old, new) = (try desk.file("1.avsc", first), try desk.file("2.avsc", second))
        await desk.expect([("schema register s \(old)", "0 registered")])
        let result = await desk.run("schema delete s --permanent") {
            let program = Bundle(for: Desk.self).bundleURL.appendingPathComponent("apus")
            let arguments = ["schema", "register", "s", new, "--registry", url]
            (try? Process.run(program, arguments: arguments))?.waitUntilExit()
            return "y"
        }
        #expect(result.hasPrefix("1 ") && result.contains("other versions by now"), "\(result)")
        await desk.expect([("schema delete s --dry-run", "0 would delete versions 1, 2 of s")])
        await desk.close()
    }

    @Test("a query sees Protobuf's defaults and numbers, and Avro's decimals and dates")
    func queries() async throws {
        let desk = try Desk()
        _ = try await desk.addRegistry()
        let proto =
            "syntax = \"proto3\"; message M { int64 amount_cents = 1; optional bool paid = 2; }"
        let avro = record(
            "A", "amount {'type':'bytes','logicalType':'decimal','precision':30,'scale':2}",
            "day {'type':'int','logicalType':'date'}")
        await desk.expect([
            ("schema register p \(try desk.file("p.proto", proto))", "0"),
            ("schema register a \(try desk.file("a.avsc", avro))", "0"),
        ])
        _ = await desk.run(
            "produce p --schema p", input: "{'amountCents':900}\n{'amountCents':10000}\n{}")
        _ = await desk.run(
            "produce a --schema a", input: "{'amount':0.10,'day':1}\n{'amount':0.20,'day':31}")
        let script =
            "SELECT MAX(amount_cents) a, MIN(amount_cents) b, COUNT(paid) c FROM p; SELECT SUM(amount) d, MAX(day) e FROM a WHERE day >= FROM_UNIXTIME(86400000)"
        #expect(
            await desk.run("sql --csv", input: script) == "0 a,b,c 10000,0,0 d,e 0.30,1970-02-01")
        await desk.close()
    }

    @Test("an unusable registry uses up no delivery of a share group")
    func shareGroup() async throws {
        let (desk, mock) = (try Desk(), try MockRegistry())
        _ = try mock.add("'int'", to: "s")
        _ = try mock.add("'long'", to: "s")
        await desk.expect([
            ("topic create t --partitions 1", "0"),
            ("group reset-offsets w --share --topic t --to-earliest --execute", "0"),
            ("config set --group w share.delivery.count.limit=2", "0"),
        ])
        _ = await desk.run("produce t", input: "\0\0\0\0\u{1}\u{2}\n")
        let line = "consume t --share-group w --decode --max 2 --registry \(mock.url)"
        mock.fail(with: (.unauthorized, ""))
        for _ in 0..<3 { #expect(await desk.run(line).hasPrefix("1 apus: the schema registry")) }

        mock.fail(with: nil)
        let worker = Task { [address = desk.broker.address] in
            let shell = Shell(
                files: PosixFileSystem(), input: Input(.memory([])), output: Output(.memory),
                errors: Output(.memory), workingDirectory: "/", bootstrapServers: address)
            let code = await Apus.run(
                "--timeout 10m \(line)".split(separator: " ").map(String.init), shell)
            return "\(code.number) \(shell.output.contents.text ?? "")"
        }
        // The check at the start, and the first record's schema.
        await mock.waitForRequests(2)
        mock.fail(with: (.notFound, "a proxy's page"))
        _ = await desk.run("produce t", input: "\0\0\0\0\u{2}\u{4}\n")
        // More attempts than the record has deliveries.
        await mock.waitForRequests(3)
        mock.fail(with: nil)
        #expect(await worker.value == "0 1\n2\n")

        // Waiting would not help a user who may not read the schema.
        mock.fail(with: (.forbidden, json("{'error_code':40301,'message':'denied'}")))
        _ = await desk.run("produce t", input: "\0\0\0\0\u{1}\u{2}\n")
        let refused = await desk.run(line)
        #expect(refused.hasPrefix("1 ") && refused.contains("error 40301"), "\(refused)")
        await desk.close()
    }

    @Test("records go in as JSON and come out as JSON, and those that do not fit are left alone")
    func records() async throws {
        let desk = try Desk()
        let url = try await desk.addRegistry()
        await desk.expect([
            ("schema register v \(try desk.file("v.avsc", second))", "0"),
            ("topic create t --partitions 1", "0"),
            ("schema register k \(try desk.file("k.avsc", "\"string\""))", "0"),
            ("topic create copy --partitions 1", "0"),
        ])
        let lines = "'a'|{'id':9007199254740993,'note':'\u{202e}'}\r\n\n'b'|NULL\n'c'|{'id':'1'}\n"
        let produced = await desk.run(
            "produce t --schema v --key-schema k -K | --null NULL", input: lines)
        #expect(
            produced.hasPrefix(
                "1 2 records acknowledged apus: line 4 does not fit v: at /id: expected long"))
        let decoded = await desk.run("consume t --decode --json")
        #expect(
            decoded.contains(
                "'key':'a','value':{'id':9007199254740993,'note':'\\u202e'},'headers':[],'key_schema':2,'value_schema':1}"
            ))
        let saved = String(decoded.dropFirst(2)).replacing(" ", with: "\n")
        let refused = await desk.run("produce copy --from-json --schema v", input: saved)
        #expect(refused.contains("needs --key-schema"))
        _ = await desk.run("produce copy --from-json --schema v --key-schema k", input: saved)
        let raw = [await desk.run("consume t -K ="), await desk.run("consume copy -K =")]
        #expect(raw[0] == raw[1])
        _ = await desk.run("produce t", input: "plain\n\0\0\0\0\u{1}\n\0\0\0\0\u{7f}\n")
        let mixed = await desk.run("consume t --decode --from 2 -f %S;")
        #expect(
            mixed.hasPrefix("0 5;5;5;") && mixed.contains("does not fit schema 1")
                && mixed.contains("has no schema 127"))
        let profile = try desk.file(
            "profile", "bootstrap.servers=\(desk.broker.address)\nschema.registry.url=\(url)")
        let grouped = await desk.run("consume t --decode --group g --max 1 -f %k", profile: profile)
        #expect(grouped.hasPrefix("0 'a'"))
        // The profile's registry is that of another cluster.
        let foreign = await desk.run("consume t --decode -b 127.0.0.1:1", profile: profile)
        #expect(foreign.hasPrefix("2 apus consume: which schema registry?"))
        await desk.close()
    }
}
