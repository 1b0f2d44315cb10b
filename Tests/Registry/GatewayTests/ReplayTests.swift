import ApusJSONText
import ApusPrimitives
import ApusSchemas
import Testing

@testable import ApusGateway

@Suite("The topic _schemas, as we and other registries write it")
struct ReplayTests {
    private let oldKey = #"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#

    @Test("our records are spelled as Confluent's")
    func spelling() throws {
        var rig = Rig()
        try rig.register(":.c:s", #"{ "type": "int" }"#)
        rig.apply(.configure(.defaultContext, ["compatibilityLevel": "FULL"]))
        rig.apply(.setMode(Subject("t"), .readOnly, isForced: false))
        rig.destroy(":.c:s")
        let key = #"{"keytype":"SCHEMA","subject":":.c:s","version":1,"magic":1}"#
        let value = #"{"subject":":.c:s","version":1,"id":1,"schema":"\"int\"","deleted":"#
        let expected = [
            #"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0} {"tenant":"default","context":".c"}"#,
            "\(key) \(value)false}",
            #"{"keytype":"CONFIG","subject":null,"magic":0} {"compatibilityLevel":"FULL"}"#,
            #"{"keytype":"MODE","subject":"t","magic":0} {"subject":"t","mode":"READONLY"}"#,
            "\(key) \(value)true}",
            #"{"keytype":"DELETE_SUBJECT","subject":":.c:s","magic":0} {"subject":":.c:s","version":1}"#,
            #"{"keytype":"NOOP","magic":0} {"highestIds":{".c":1}}"#, "\(key) null",
        ]
        #expect(rig.log.map { "\($0.key.text ?? "") \($0.value?.text ?? "null")" } == expected)
    }

    @Test("a deletion removes every spelling of a key, and a rewrite keeps unknown members")
    func spellings() {
        var rig = Rig()
        rig.store("s", 1, id: 7, #""int""#, key: oldKey, more: ["ts": 5])
        rig.apply(.deleteSubject(Subject("s"), isPermanent: false))
        #expect(rig.compacted.state.summary == rig.state.summary)
        #expect(rig.state.summary[0].hasSuffix(#""ts":5,"deleted":true}"#))
        rig.apply(.deleteSubject(Subject("s"), isPermanent: true))
        #expect(rig.compacted.state.summary == ["highest  7"])
    }

    @Test(
        "of two schemas that claim one id the first keeps it, also after it is rewritten and compacted"
    )
    func rivals() {
        var rig = Rig()
        rig.store("a", 1, id: 1, #"{"type":"int","x":1}"#)
        #expect(
            rig.store("b", 1, id: 1, #""long""#) == .idConflict(VersionKey(Subject("b"), 1), id: 1))
        #expect(rig.store("c", 1, id: 1, #"{"x": 1, "type": "int"}"#) == nil)
        for subject in ["a", "c"] {
            rig.apply(.deleteSubject(Subject(subject), isPermanent: false))
        }
        let schema = rig.compacted.state.ids[SchemaID(1, near: .defaultContext)]?.schema
        #expect(schema?.text == #"{"type":"int","x":1}"#)
    }

    @Test("replay enforces no rule, and skips what it cannot read")
    func lenient() throws {
        var rig = Rig()
        let reference: JSONValue = ["name": "E", "subject": "later", "version": 1]
        rig.store(
            "early", 1, id: 1, #"{"type":"array","items":"E"}"#, more: ["references": [reference]])
        rig.store("later", 1, id: 2, avroEnum("A"))
        rig.store("broken", 1, id: 3, "not a schema")
        rig.store("gone", 1, id: 4, #""int""#)
        rig.store(#"{"keytype":"SCHEMA","subject":"gone","version":1,"magic":0}"#, nil)
        let unreadable = [
            ("", "{}"), ("[]", "{}"), (#"{"keytype":"NEW"}"#, "{}"), (oldKey, "{"),
            (oldKey, #"{"id":9}"#),
            (#"{"keytype":"MODE"}"#, "{}"),
        ]
        for (key, value) in unreadable { #expect(rig.store(key, value) != nil) }
        let answers = [
            try rig.register("broken", "not a schema"), try rig.register("broken", #""int""#),
            try rig.register(
                "early", #"{"type":"array", "items":"E"}"#, ["references": [reference]]),
            try rig.register("gone", #""int""#),
        ]
        #expect(answers == ["id 3 version 1", "409", "id 1 version 1", "id 10 version 1"])
        #expect(ReplayCheck.brokenInvariant(of: rig.state) == nil)
    }

    @Test("a subject's deletion goes up to its version, or over all, and CLEAR_SUBJECT drops them")
    func subjectRecords() {
        var rig = Rig()
        func deleted() -> [Bool]? { rig.state.subjects[Subject("s")]?.map(\.isDeleted) }
        for version in 1...3 { rig.store("s", version, id: version, "\"\(version)\"") }
        let key = #"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#
        rig.store(key, #"{"subject":"s","version":1}"#)
        rig.store(key, nil)
        #expect(deleted() == [true, false, false])
        rig.store(#"{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}"#, "{}")
        rig.store(key, #"{"subject":"s"}"#)
        #expect(deleted() == [true, true])
    }

    @Test("associations, and Redpanda's records at other offsets, stop a takeover")
    func obstacles() {
        var rig = Rig()
        let association = #"{"keytype":"ASSOCIATION","resourceName":"t"}"#
        rig.store(association, "{}")
        #expect(rig.state.obstacle?.contains("associations") == true)
        rig.store(association, nil)
        rig.store(
            "s", 1, id: 1, #""int""#,
            key: #"{"keytype":"SCHEMA","subject":"s","version":1,"seq":2}"#)
        #expect(rig.state.obstacle == nil && rig.state.ids.count == 1)
        rig.store(
            "s", 2, id: 2, #""long""#,
            key: #"{"keytype":"SCHEMA","subject":"s","version":2,"seq":2}"#)
        #expect(rig.state.obstacle?.contains("offset 3") == true)
        var replica = LogReplica()
        for record in rig.log {
            _ = replica.replay(record, at: replica.position, ignoresMisplaced: true)
        }
        #expect(replica.state.obstacle == nil && replica.state.ids.count == 1)
    }

    @Test("the GUID is the stored one, or the MD5 of text, references, metadata and rules")
    func guid() throws {
        var rig = Rig()
        let rule: JSONValue = [
            "name": "r", "type": "CEL", "tags": ["y", "x"], "expr": "true", "disabled": true,
        ]
        let more: JSONMembers = [
            "references": [["name": "n", "subject": "t", "version": 258]],
            "metadata": ["properties": ["b": "2", "a": "1"], "tags": ["f": ["PII"]]],
            "ruleSet": ["domainRules": [rule]],
        ]
        rig.store("s", 1, id: 1, #""int""#, more: more)
        rig.store("s", 2, id: 2, #""long""#, more: ["md5": "000102030405060708090a0b0c0d0e0f"])
        // The first is the MD5 of "int"nt 00 00 01 02 fPIIa1b2rTRANSFORMWRITEREADCELxytrue 01.
        let expected = [
            "e1465093-abb6-8b90-7c06-832b65007460", "00010203-0405-0607-0809-0a0b0c0d0e0f",
        ]
        #expect(rig.state.ids.values.map(\.schema.guid.description) == expected)
    }
}
