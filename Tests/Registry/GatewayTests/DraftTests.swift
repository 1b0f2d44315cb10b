import ApusJSONText
import ApusPrimitives
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("What the registry decides")
struct DraftTests {
    private let subject = Subject("s")

    @Test("equal schemas share an id within a context, and no id is given out twice")
    func ids() throws {
        var rig = Rig()
        rig.store("old", 1, id: 5, #"{"name": "E", "symbols": ["A"], "type": "enum"}"#)
        var answers = [
            try rig.register("s", avroEnum("A")), try rig.register("old", avroEnum("A")),
            try rig.register(":.c:s", avroEnum("A")), try rig.register(":.:s", avroEnum("AB")),
            rig.apply(.deleteVersion(subject, nil, isPermanent: false)),
            try rig.register("s", avroEnum("AB")),
        ]
        rig.destroy("s")
        rig = rig.compacted
        answers.append(try rig.register("s", avroEnum("C")))
        let expected = [
            "id 5 version 1", "id 5 version 1", "id 1 version 1", "id 6 version 2", "[2]",
            "id 6 version 3",
            "id 7 version 1",
        ]
        #expect(answers == expected)
    }

    @Test("the level says which versions count, and a group narrows them")
    func levels() throws {
        let table = [
            ("NONE", "Z", true), ("BACKWARD", "BC", true), ("BACKWARD_TRANSITIVE", "BC", false),
            ("BACKWARD_TRANSITIVE", "ABC", true), ("FORWARD", "BC", false), ("FULL", "BC", false),
        ]
        for (level, symbols, isAccepted) in table {
            var rig = Rig()
            rig.store("s", 1, id: 1, avroEnum("A"))
            rig.store("s", 2, id: 2, avroEnum("B"))
            rig.apply(.configure(.defaultContext, ["compatibilityLevel": .string(level)]))
            let answer = try rig.register("s", avroEnum(symbols))
            #expect(answer == (isAccepted ? "id 3 version 3" : "409"), "\(level) \(symbols)")
        }
        var rig = Rig()
        rig.apply(.configure(subject, ["compatibilityGroup": "major"]))
        let answers = try [("A", "1"), ("B", "2"), ("C", "1"), ("AC", "1")].map { symbols, major in
            try rig.register(
                "s", avroEnum(symbols), ["metadata": ["properties": ["major": .string(major)]]])
        }
        #expect(answers == ["id 1 version 1", "id 2 version 2", "409", "id 3 version 3"])
    }

    @Test("a reference is pinned, and protects its target")
    func references() throws {
        var rig = Rig()
        let list = #"{"type":"array","items":"E"}"#
        let latest: JSONMembers = [
            "references": [["name": "E", "subject": "s", "version": .integer(-1)]]
        ]
        var answers = [try rig.register("user", list, latest)]
        try rig.register("s", avroEnum("A"))
        answers.append(try rig.register("user", list, latest))
        #expect(rig.state.latest(of: Subject("user"))?.schema.references.first?.version == 1)
        for (name, isPermanent) in [
            ("s", false), ("user", false), ("s", false), ("s", true), ("user", true), ("s", true),
        ] {
            answers.append(rig.apply(.deleteSubject(Subject(name), isPermanent: isPermanent)))
        }
        // The same version of the target is another schema now, so the old parse must not be used.
        try rig.register("s", #""int""#)
        answers.append(try rig.register("user", list, latest))
        #expect(
            answers == [
                "42201", "id 2 version 1", "42206", "[1]", "[1]", "42206", "[1]", "[1]", "42201",
            ])
    }

    @Test("a mode decides what may be written, and a known schema is answered in each")
    func modes() throws {
        var rig = Rig()
        func set(_ scope: Subject, _ mode: RegistryMode, isForced: Bool = false) -> String {
            rig.apply(.setMode(scope, mode, isForced: isForced))
        }
        try rig.register("s", avroEnum("A"))
        _ = set(.defaultContext, .readOnly)
        var answers = [
            try rig.register("s", avroEnum("A")), try rig.register("s", avroEnum("AB")),
            rig.apply(.deleteSubject(subject, isPermanent: false)), set(subject, .importing),
        ]
        _ = set(subject, .importing, isForced: true)
        let imports: [(String, JSONMembers)] = [
            ("Z", [:]), ("Z", ["id": 1]), ("Z", ["id": 9, "version": 1]),
            ("Z", ["id": 9, "version": 4]),
            ("Z", ["id": 9, "version": 4]),
        ]
        for (symbols, more) in imports {
            answers.append(try rig.register("s", avroEnum(symbols), more))
        }
        _ = set(subject, .readWrite)
        answers += [
            try rig.register("s", avroEnum("YZ"), ["id": 20]),
            try rig.register("s", avroEnum("YZ")),
        ]
        _ = set(.defaultContext, .readOnlyOverride)
        answers.append(try rig.register("s", avroEnum("XYZ")))
        let expected = [
            "id 1 version 1", "42205", "42205", "42205", "42205", "42205", "42207",
            "id 9 version 4",
            "id 9 version 4", "42205", "id 10 version 5", "42205",
        ]
        #expect(answers == expected)
    }

    @Test("metadata is part of a schema, is inherited, and is merged with the subject's")
    func metadata() throws {
        var rig = Rig()
        rig.apply(.configure(subject, ["defaultMetadata": ["properties": ["a": "0", "b": "0"]]]))
        let own: JSONMembers = ["metadata": ["properties": ["b": "1"]]]
        let answers = [
            try rig.register("s", avroEnum("A")), try rig.register("s", "", own),
            try rig.register("s", avroEnum("A"), own), try rig.register("s", avroEnum("AB")),
        ]
        #expect(
            answers == ["id 1 version 1", "id 2 version 2", "id 2 version 2", "id 3 version 3"])
        let merged = rig.state.latest(of: subject)?.schema.annotations.metadata?.compact
        #expect(merged == #"{"properties":{"a":"0","b":"1"}}"#)
    }

    @Test("a name that Avro forbids is refused, unless the subject was taken over with one")
    func forbiddenNames() throws {
        func record(_ type: String) -> String {
            #"{"type":"record","name":"R","fields":[{"name":"first-name","type":"\#(type)"}]}"#
        }
        var rig = Rig()
        rig.store("old", 1, id: 1, record("int"))
        let answers = try ["new", "old"].map { try rig.register($0, record("long")) }
        #expect(answers == ["42201", "id 2 version 2"])
    }

    @Test("the last id, the last version, a bad name and a large schema are refused")
    func limits() throws {
        var rig = Rig()
        rig.store("s", Int(Int32.max), id: 1, avroEnum("A"))
        rig.store(":.c:s", 1, id: Int(Int32.max), avroEnum("A"))
        let large =
            #"{"type":"fixed","name":"F","size":1,"doc":"\#(String(repeating: "\\\"", count: 260_000))"}"#
        let answers = [
            try rig.register("s", avroEnum("AB")), try rig.register(":.c:s", avroEnum("AB")),
            try rig.register("a\nb", #""int""#), try rig.register(":.c:", #""int""#),
            try rig.register("t", large),
        ]
        #expect(answers == ["42205", "42205", "42208", "42208", "42209"] && rig.log.count == 2)
    }
}
