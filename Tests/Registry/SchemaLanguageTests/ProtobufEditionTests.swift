internal import ApusSchemas
internal import Testing

@Suite("Protobuf editions") struct ProtobufEditionTests {
    private func edition(_ body: String, _ year: String = "2023") throws -> ParsedSchema {
        try parse(.protobuf, "edition = '\(year)'; \(body)")
    }

    @Test("the features of a field, or else of its file, decide its bytes")
    func data() throws {
        // The file's features, the field, its value, and the bytes.
        let table = """
             | int32 a = 1 | 0 | [8, 0]
            field_presence: IMPLICIT | int32 a = 1 | 0 | []
            field_presence: IMPLICIT | int32 a = 1 [features.field_presence = EXPLICIT] | 0 | [8, 0]
            field_presence: IMPLICIT | oneof o { int32 a = 1; } | 0 | [8, 0]
             | repeated int32 a = 1 | [7] | [10, 1, 7]
            repeated_field_encoding: EXPANDED | repeated int32 a = 1 | [7] | [8, 7]
             | M a = 1 [features.message_encoding = DELIMITED] | {} | [11, 12]
            message_encoding: DELIMITED | map<int32, M> a = 1 | {"7":{}} | [10, 4, 8, 7, 18, 0]
            """
        for row in rows(table) {
            let text = try edition("option features = { \(row[0]) }; message M { \(row[1]); }")
            for schema in [text, try parse(.protobuf, text.serialized ?? "")] {
                let json = #"{"a":\#(row[2])}"#
                let bytes = try schema.bytes(of: json)
                #expect("\(bytes)" == row[3], "\(row)")
                #expect(try schema.json(of: bytes) == (bytes.isEmpty ? "{}" : json))
            }
        }
    }

    @Test("the text and the descriptor keep all that an edition declares")
    func forms() throws {
        let schema = try edition(
            """
            import option "google/protobuf/go_features.proto"; import option "absent.proto";
            import public "google/protobuf/any.proto"; option features.(pb.go).api_level = API_OPEN;
            export message local {
              reserved x, y; local a = 1; map<string, string> m = 2 [features.utf8_validation = NONE];
              local enum E { option features.enum_type = CLOSED; A = 1; }
            }
            """, "2024")
        for text in [schema.printed, schema.normalized, schema.serialized ?? ""] {
            #expect(try parse(.protobuf, text).normalized == schema.normalized)
        }
        for part in ["edition = \"2024\"", "export message", "local enum", "map<", "API_OPEN"] {
            check(schema.normalized, has: part, for: "the normal form")
        }
    }

    @Test("what an edition forbids is refused with the remedy")
    func refusals() {
        let table = """
            optional int32 a = 1; | features.field_presence
            group G = 1 {} | features.message_encoding
            repeated int32 a = 1 [packed = true]; | features.repeated_field_encoding
            repeated int32 a = 1 [features.field_presence = IMPLICIT]; | cannot set
            int32 a = 1 [default = 1, features.field_presence = IMPLICIT]; | has no default
            int32 a = 1 [features.presence = IMPLICIT]; | unknown feature
            option features.field_presence = IMPLICIT; | on the file
            enum E { A = 1; } | must be 0
            reserved "a"; | without quotes
            """
        for row in rows(table) {
            check(refusal { try edition("message M { \(row[0]) }") }, has: row[1], for: row[0])
        }
        check(refusal { try parse(.protobuf, "option features = 1;") }, has: "", for: "proto2")
    }

    @Test("without an edition, a schema's own option may have the number of the features")
    func ownOptions() throws {
        let text = """
            import "google/protobuf/descriptor.proto"; option (x) = "1";
            extend google.protobuf.FileOptions { optional string x = 50; }
            """
        check(try parse(.protobuf, text).normalized, has: #"(x) = "1""#, for: text)
    }

    @Test("a subject can move to an edition that writes the same bytes")
    func compatibility() throws {
        let old = try parse(
            .protobuf, "message M { required int32 a = 1; optional group G = 2 {} }")
        let same = try edition(
            """
            message M {
              int32 a = 1 [features.field_presence = LEGACY_REQUIRED];
              G g = 2 [features.message_encoding = DELIMITED]; message G {}
            }
            """)
        #expect(try same.verdict(reading: old) + old.verdict(reading: same) == "")
        let other = try edition("message M { int32 a = 1; G g = 2; message G {} }")
        #expect(
            try other.verdict(reading: same)
                == "FIELD_NUMERIC_LABEL_CHANGED /M/a, FIELD_KIND_CHANGED /M/g")
    }
}
