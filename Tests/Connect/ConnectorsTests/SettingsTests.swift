import ApusConnectData
import ApusConnectHarness
import ApusPrimitives
import Foundation
import Testing

@testable import ApusConnectors

@Suite("A connector's settings") struct SettingsTests {
    private static let sink = "name=a\nconnector.class=FileStreamSink\ntopics=t\nfile=out\n"

    @Test(
        "what is wrong or not supported is refused by name",
        arguments: [
            (
                "connector.class=io.debezium.connector.mysql.MySqlConnector\nx=y",
                "connector.class: Apus has no connector"
            ),
            ("topic=t", "topic: Apus does not support this setting; did you mean topics?"),
            ("topics.regex=t.*", "topics: set either"),
            ("topics=_apus-connect-secrets", "topics: no connector may use"),
            ("errors.tolerance=some", "errors.tolerance: it must be one of"),
            (
                "errors.deadletterqueue.topic.name=t",
                "errors.deadletterqueue.topic.name: the sink would read"
            ),
            (
                "value.converter=com.example.Own\nvalue.converter.x=1",
                "value.converter: Apus has no converter"
            ),
            (
                "transforms=a\ntransforms.a.type=com.example.Own\ntransforms.a.x=1",
                "transforms.a.type: Apus has no"
            ),
            (
                "consumer.override.sasl.jaas.config=x",
                "consumer.override.sasl.jaas.config: Apus does not"
            ),
            (
                "transforms.m.type=MaskField$Value\ntransforms.m.fields=card",
                "transforms.m.type: its alias is not in transforms"
            ),
            (
                "transforms=a\ntransforms.a.type=Filter\ntransforms.r.type=ReplaceField$Key\ntransforms.r.blacklist=card",
                "transforms.r.type: its alias is not in transforms"
            ),
            ("tasks.max=0", "tasks.max: it must be a whole number from 1"),
            ("tasks.max=${vault:a:b}", "tasks.max: only ${env:NAME}"),
            ("name=a\\u0007b", "name: a connector's name has"),
        ])
    func refused(lines: String, start: String) {
        let problems = ConnectSettings(lines: Self.sink + lines).problems()
        #expect(problems.map { String($0.prefix(start.count)) } == [start], "\(problems)")
    }

    @Test("what Kafka Connect ignores is accepted, with a notice") func ignored() {
        let more = """
            key.converter=StringConverter
            key.converter.schemas.enable=false
            value.converter.schemas.enable=false
            transforms.unlisted.type=com.example.Own
            """
        let plan = ConnectorPlan(ConnectSettings(lines: Self.sink + more), host: ConnectHost())
        #expect(plan.problems.isEmpty)
        #expect(
            plan.notices == [
                "value.converter.schemas.enable has no effect unless the connector sets value.converter too",
                "these settings have no effect here: key.converter.schemas.enable, transforms.unlisted.type",
            ])
    }

    @Test(
        "secrets are masked, also in URLs",
        arguments: [
            ("database.password", "word", "******"),
            ("url", "jdbc:p:d?password=x&a=b://c", "jdbc:p:d?password=******&a=b://c"),
            ("url", "jdbc:p:d?proxy=http://ann:x@h", "jdbc:p:d?proxy=http://ann:******@h"),
            ("url", "p://h/d?ca=file:///a&password=x", "p://h/d?ca=file:///a&password=******"),
            ("url", "p://h/d?password=a://b:c@d&e=f", "p://h/d?password=******&e=f"),
            ("url", "jdbc:postgresql:d?password=x", "jdbc:postgresql:d?password=******"),
            ("database.password", "${env:A}", "${env:A}"),
            ("database.password", "${env:A}word}", "******"),
            ("token.url", "http://a/b", "http://a/b"),
            (
                "url", "http://ann:w/o@rd@h:1/a,http://bob:x@i",
                "http://ann:******@h:1/a,http://bob:******@i"
            ),
            (
                "url", "jdbc:postgresql://h:1/d?user=a@b&password=w@rd&ssl=true",
                "jdbc:postgresql://h:1/d?user=a@b&password=******&ssl=true"
            ),
        ])
    func masked(name: String, value: String, shown: String) {
        #expect(ConnectSecrets.masked(ConnectSettings([(name, value)]))[name] == shown)
    }

    @Test("a mask stands for its secret only at the same address") func unmasked() throws {
        let former = ConnectSettings(
            lines: "database.hostname=a\ndatabase.password=word\nslot.name=a")
        var sent = ConnectSecrets.masked(former)
        sent["slot.name"] = "b"
        #expect(try ConnectSecrets.unmasked(sent, from: former)["database.password"] == "word")
        #expect(throws: ConnectError.self) { try ConnectSecrets.unmasked(sent, from: nil) }
        sent["database.port"] = "1"
        #expect(throws: ConnectError.self) { try ConnectSecrets.unmasked(sent, from: former) }
        #expect(Redaction(former, resolved: ["other"])("a word, another") == "a ******, an******")
    }

    @Test("a confined connector reaches only the files and variables that it is allowed")
    func confined() throws {
        let root = NSTemporaryDirectory() + "apus-confined-\(UUID())"
        defer { try? FileManager.default.removeItem(atPath: root) }
        for folder in ["in", "inner"] {
            try FileManager.default.createDirectory(
                atPath: "\(root)/\(folder)", withIntermediateDirectories: true)
            try "\u{feff}key=value\r\n".write(
                toFile: "\(root)/\(folder)/file", atomically: false, encoding: .utf8)
        }
        for (link, target) in [("link", "../inner/file"), ("dangling", "../inner/new")] {
            try FileManager.default.createSymbolicLink(
                atPath: "\(root)/in/\(link)", withDestinationPath: target)
        }
        var host = ConnectHost(variables: ["A": "a", "B": "b"])
        host.confinement = ConnectHost.Confinement()
        host.confinement?.fileDirectories = [root + "/in"]
        host.confinement?.secretDirectories = [root + "/in"]
        host.confinement?.variables = ["A"]
        let paths = [
            "in/file", "in/new", "in/link", "in/dangling", "in/../inner/file", "inner/file",
            "in/no/new", "in/..",
        ]
        #expect(
            paths.filter { (try? host.allowedPath("\(root)/\($0)")) != nil } == [
                "in/file", "in/new",
            ])
        var references = ConfigReferences(host)
        let texts = [
            "${env:A}-${topic}", "${env:B}", "${file:\(root)/in/file:key}",
            "${directory:\(root)/in:../inner/file}",
        ]
        #expect(texts.map { try? references.resolve($0) } == ["a-${topic}", nil, "value", nil])
    }

    @Test("names that a topic cannot have get groups of their own") func names() throws {
        let long = String(repeating: "x", count: 254)
        let groups = try ["a_b", "a b", "a/b", long + "1", long + "2"].map {
            try ConnectorName($0).sinkGroup
        }
        #expect(
            groups[0] == "connect-a_b" && Set(groups).count == 5
                && groups.allSatisfy { $0.utf8.count < 140 })
    }
}
