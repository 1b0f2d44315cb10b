internal import ApusSchemas
internal import Testing

@Suite("One Protobuf schema reads another's data")
struct ProtobufCompatibilityTests {
    /// Each row has the old body of a message, the new one, and the problems.
    private func expect(_ table: String, syntax: String) throws {
        for row in rows(table) {
            let (old, new) = (
                try parse(.protobuf, "syntax = '\(syntax)'; message M { \(row[0]) }"),
                try parse(.protobuf, "syntax = '\(syntax)'; message M { \(row[1]) }")
            )
            #expect(try new.verdict(reading: old) == row[2], "\(row)")
        }
    }

    @Test("fields match by number")
    func fields() throws {
        try expect(
            """
            int32 a = 1; | uint64 renamed = 1; string added = 2; |
            bool a = 1; string b = 2; | E a = 1; enum E { Z = 0; } |
            string a = 1; | repeated bytes a = 1; |
            int32 a = 1; | repeated int32 a = 1; |
            repeated int32 a = 1; | int32 a = 1; | FIELD_NUMERIC_LABEL_CHANGED /M/a
            optional int32 a = 1; | repeated int32 a = 1; | FIELD_NUMERIC_LABEL_CHANGED /M/a
            int32 a = 1; | sint32 a = 1; | FIELD_SCALAR_KIND_CHANGED /M/a
            float a = 1; | double a = 1; | FIELD_SCALAR_KIND_CHANGED /M/a
            bytes a = 1; | M a = 1; | FIELD_KIND_CHANGED /M/a
            M a = 1; | N a = 1; message N {} | FIELD_NAMED_TYPE_CHANGED /M/a
            message N { message O {} } | | MESSAGE_REMOVED /M.N
            map<string, M> a = 1; map<int32, M> b = 2; | map<string, M> renamed = 1; |
            map<string, M> a = 1; | map<int32, M> a = 1; | FIELD_SCALAR_KIND_CHANGED /M.AEntry/key
            int32 a = 1; | oneof o { int32 a = 1; int32 b = 2; } |
            oneof o { int32 a = 1; int32 b = 2; } | int32 a = 1; oneof p { int32 b = 2; } |
            oneof o { int32 a = 1; int32 b = 2; } | |
            oneof o { int32 a = 1; int32 b = 2; } | oneof p { int32 a = 1; } | ONEOF_FIELD_REMOVED /M/o/b
            int32 a = 1; int32 b = 2; | oneof o { int32 a = 1; int32 b = 2; } | MULTIPLE_FIELDS_MOVED_TO_ONEOF /M/o
            oneof o { int32 a = 1; } int32 b = 2; | oneof o { int32 a = 1; int32 b = 2; } | FIELD_MOVED_TO_EXISTING_ONEOF /M/o
            """, syntax: "proto3")
        try expect(
            """
            | required M a = 1; | REQUIRED_FIELD_ADDED /M/a
            optional string a = 1; | required string a = 1; | REQUIRED_FIELD_ADDED /M/a
            required M a = 1; | | REQUIRED_FIELD_REMOVED /M/a
            optional group G = 1 {} | |
            optional group G = 1 {} | optional G g = 1; message G {} | FIELD_KIND_CHANGED /M/g
            """, syntax: "proto2")
    }

    @Test("imported messages are compared where they are used")
    func imported() throws {
        func schema(_ fields: String) throws -> ParsedSchema {
            try parse(
                .protobuf, "import 'a'; message M { optional a.A a = 1; }",
                imports: ["a": "package a; message A { \(fields) }"])
        }
        let old = try schema("optional A next = 1; optional int32 n = 2; message Unused {}")
        #expect(try schema("optional A next = 1;").verdict(reading: old) == "")
        #expect(
            try schema("optional string n = 2;").verdict(reading: old)
                == "FIELD_SCALAR_KIND_CHANGED /A/n")
    }

    @Test("a problem says what to do, in either direction")
    func wording() throws {
        let (old, new) = (
            try proto3("package a; message M { int32 n = 1; }"),
            try proto3("package b; message M { string n = 1; }")
        )
        var budget = SchemaBudget()
        for level in [CompatibilityLevel.backward, .forward] {
            let found = try new.problems(following: old, level: level, budget: &budget).map(
                \.description)
            let expected = [
                "PACKAGE_CHANGED at /: the package was 'a' and is now 'b'; keep the package",
                "FIELD_SCALAR_KIND_CHANGED at /M/n: field 1 was int32 and is now string; keep its type, or reserve 1 and give the field a new number",
            ]
            #expect(found == expected)
        }
    }
}
