internal import ApusAdministration
internal import ApusBrokerHarness
internal import ApusPrimitives
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("apus migrate check") struct MigrateTests {
    private func findings(ofFile text: String) throws -> [MigrationFinding] {
        let place = try Place()
        try Data(text.utf8).write(to: URL(fileURLWithPath: place.path + "/s"))
        return try withExtendedLifetime(place) {
            try NodeFile(place.path + "/s", .inMemory("/")).findings
        }
    }

    @Test(
        "a file has the blockers that brokerd would refuse, and no secret is repeated",
        arguments: [
            ("zookeeper.connect=z:2181", "a cluster that uses ZooKeeper"),
            ("remote.log.storage.system.enable=true", "tiered storage"),
            ("principal.builder.class=a.B", "Java classes"),
            ("delegation.token.secret.key=hunter2", "delegation tokens"),
            ("listeners=SASL_PLAINTEXT://:1\nsasl.enabled.mechanisms=GSSAPI", "Kerberos"),
            (
                "listeners=SSL://:1\ninter.broker.listener.name=SSL\nssl.keystore.location=/absent.jks\n"
                    + "ssl.keystore.password=hunter2", "TLS of listener SSL"
            ),
        ])
    func file(text: String, reason: String) throws {
        let findings = try findings(ofFile: text)
        #expect(
            findings.contains { $0.severity == .blocker && $0.problem.contains(reason) },
            "\(findings)")
        #expect(!"\(findings)".contains("hunter2"))
    }

    @Test("a file saved on Windows is read, and a setting without effect is a note")
    func savedFile() throws {
        let findings = try findings(ofFile: "\u{feff}node.id=1\r\nnum.io.threads=8\r\n")
        #expect(findings.map(\.severity) == [.note])
        let problem = try #require(findings.first).problem
        #expect(problem.hasSuffix("/s: Kafka settings that have no effect here: num.io.threads"))
    }

    @Test("a running cluster is asked, and only a blocker fails the command")
    func command() async throws {
        let broker = try TestBroker()
        _ = await apus("topic", "create", "t", at: broker.address)
        let passed = await apus("migrate", "check", at: broker.address)
        #expect(passed.code == .success && passed.lines.last == "0 blockers, 3 notes", "\(passed)")
        #expect(passed.output.contains("note: topic t: one replica"))
        #expect(await apus("migrate", "check", "--back", at: broker.address).code == .success)

        let place = try Place()
        let path = place.path + "/server.properties"
        try Data("node.id=1\nzookeeper.connect=z\n".utf8).write(to: URL(fileURLWithPath: path))
        let failed = await apus("migrate", "check", path, "--json", at: broker.address)
        #expect(failed.code == .failed)
        let objects = try failed.objects()
        #expect(objects.map { $0["severity"] as? String } == ["blocker", "note", "note"])
        #expect((objects.first?["problem"] as? String)?.hasPrefix("\(path):2: zookeeper") == true)
        #expect(
            await apus("migrate", "check", place.path + "/absent", at: broker.address).code
                == .usage)
    }
}
