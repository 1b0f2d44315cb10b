import ApusJSONText
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("One schema has one id")
struct IdentityTests {
    private func record(_ type: String, name: String = "R") -> String {
        #"{"type":"record","name":"\#(name)","fields":[{"name":"a","type":\#(type)}]}"#
    }

    private func owner(_ name: String) -> JSONValue { ["properties": ["owner": .string(name)]] }

    private func lookUp(_ text: String, in rig: Rig) throws -> Int32? {
        let submission = try Submission(["schema": .string(text)], subject: Subject("s"))
        var candidate = try Candidate(submission, in: rig.state, rules: rig.rules)
        return try? candidate.lookUp(includingDeleted: false).id
    }

    @Test("an old producer keeps its id when later versions bring metadata or rules")
    func oldProducers() throws {
        var rig = Rig()
        let history: [(String, JSONMembers)] = [
            ("A", [:]), ("A", ["metadata": owner("a")]), ("AB", [:]),
            ("ABC", ["metadata": owner("b"), "ruleSet": ["domainRules": [["name": "r"]]]]),
        ]
        let answers = try (history + history).map { try rig.register("s", avroEnum($0), $1) }
        #expect(answers == [1, 2, 3, 4, 1, 2, 3, 4].map { "id \($0) version \($0)" })
        #expect(try lookUp(avroEnum("A"), in: rig) == 1)
        // What the subject's settings add still makes a new version.
        rig.apply(.configure(Subject("s"), ["overrideMetadata": owner("c")]))
        #expect(try rig.register("s", avroEnum("ABC")) == "id 5 version 5")
        #expect(try rig.register("s", avroEnum("A")) == "409")
    }

    @Test("a file and Java's print of it find each other, and a real change is a new version")
    func javaSpelling() throws {
        let cases: [(String, String, Int32)] = [
            (#""double","default":0.00"#, #""double","default":0.0"#, 1),
            (#""float","default":"1""#, #""float","default":1.0"#, 1),
            (#""int","x":[{"y":1e10},-0]"#, #""int","x":[{"y":1.0E10},0]"#, 1),
            (
                #"{"type":"map","name":"m","items":1,"values":"int"}"#,
                #"{"type":"map","values":"int"}"#, 1
            ),
            (#"{"type":"string","doc":"d"}"#, #""string""#, 1),
            ("/*/ \" */ \"int\" // c\n", #""int""#, 1),
            (#""int","doc":"\"/* a */""#, #""int","doc":"\"/* b */""#, 2),
            (#""double","default":0.10000000000000000001"#, #""double","default":0.1"#, 1),
            (#""long","default":9007199254740993.0"#, #""long","default":9007199254740992.0"#, 2),
            (#""int","size":1"#, #""int""#, 2),
            (#""long","default":9007199254740993"#, #""long","default":9007199254740992"#, 2),
        ]
        for (file, java, id) in cases {
            for (first, second) in [(file, java), (java, file)] {
                var rig = Rig()
                try rig.register("s", record(first))
                #expect(try lookUp(record(second), in: rig) == (id == 1 ? 1 : nil), "\(second)")
                #expect(try rig.register("s", record(second)) == "id \(id) version \(id)")
            }
        }
    }

    @Test("a schema with its references written out is the version that has them")
    func inlinedReferences() throws {
        func reference(_ name: JSONValue) -> JSONMembers {
            ["references": [["name": name, "subject": name, "version": 1]]]
        }
        func whole(_ symbols: String, string: String = #""string""#) -> String {
            record(#"[\#(record(avroEnum(symbols), name: "Q")),"E","R",\#(string)]"#)
        }
        var rig = Rig()
        try rig.register("E", avroEnum("A"))
        try rig.register("Q", record(#""E""#, name: "Q"), reference("E"))
        try rig.register("s", record(#"["Q","E","R","string"]"#), reference("Q"))
        let java = whole("A", string: #"{"type":"string","avro.java.string":"String"}"#)
        #expect(
            try [whole("A"), java, whole("AB")].map { try lookUp($0, in: rig) } == [3, 3, nil])
        #expect(try rig.register("s", whole("A")) == "id 3 version 1")
        // A deleted version does not come back, since what it refers to may be deleted too.
        rig.apply(.deleteSubject(Subject("s"), isPermanent: false))
        #expect(try rig.register("s", whole("A")) == "id 4 version 2")
    }

    @Test("an import of a built-in file differs from a reference of the same name")
    func builtInImports() throws {
        var rig = Rig()
        var more: JSONMembers = ["schemaType": "PROTOBUF"]
        let text =
            "import 'google/type/money.proto'; message M { optional google.type.Money m = 1; }"
        try rig.register("m", "package google.type; message Money {}", more)
        more["references"] = [["name": "google/type/money.proto", "subject": "m", "version": 1]]
        #expect(try rig.register("s", text, more) == "id 2 version 1")
        #expect(try rig.register("s", text, ["schemaType": "PROTOBUF"]) == "id 3 version 2")
    }

    @Test("validateNewSchemas refuses a bad default or namespace, unless it is registered")
    func validation() throws {
        for text in [record(#""int","default":null"#), record(#""int""#, name: "my-shop.R")] {
            var rig = Rig()
            try rig.register("old", text)
            rig.apply(.configure(.defaultContext, ["validateNewSchemas": .bool(true)]))
            let answers = [
                try rig.register("old", text), try rig.register("new", text),
                try rig.register("new", record(#""int","default":1"#, name: "my.shop.R")),
            ]
            #expect(answers == ["id 1 version 1", "42201", "id 2 version 1"])
        }
    }
}
