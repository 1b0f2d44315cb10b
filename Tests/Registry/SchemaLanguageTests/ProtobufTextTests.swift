internal import ApusPrimitives
internal import ApusSchemas
internal import Testing

@Suite("Protobuf schemas are read, linked and printed")
struct ProtobufTextTests {
    /// Most of the language, as it is printed.
    static let rich = """
        syntax = "proto2";
        package shop.v1;

        import "google/protobuf/descriptor.proto";
        import public "google/type/money.proto";

        option java_package = "com.shop";

        message Order {
          reserved 8, 20 to 29;
          reserved "old";

          option (audit).level = 0x10;

          required int64 id = 1 [json_name = "ID"];
          optional bytes salt = 2 [default = "\\000\\377"];
          map<string, Line> lines = 3;
          repeated sint32 marks = 4 [packed = true];

          oneof payment {
            google.type.Money cash = 5;
            group Card = 6 {
              optional float fee = 1 [default = -inf];
            }
          }

          extensions 100 to max;

          message Line {
            optional State state = 1 [default = DONE];
          }
          enum State {
            OPEN = 1;
            DONE = -1 [deprecated = true];
          }
        }
        message Audit {
          optional int32 level = 1;
          repeated string tags = 2;
        }

        extend Order {
          optional string note = 100;
        }
        extend google.protobuf.MessageOptions {
          optional Audit audit = 5000;
        }

        service Orders {
          rpc Watch (Order) returns (stream Order.Line);
        }

        """

    @Test("printing removes layout only")
    func printing() throws {
        let saved =
            "\u{feff}// A comment\r\n"
            + Self.rich.replacing("\n", with: "\r\n\t").replacing(" = ", with: "/* c */=")
        #expect(try parse(.protobuf, saved).printed == Self.rich)
        #expect(try parse(.protobuf, Self.rich).name == "shop.v1.Order")
    }

    @Test("a descriptor has the normal form of its text")
    func descriptor() throws {
        let schema = try parse(.protobuf, Self.rich)
        let again = try parse(.protobuf, try #require(schema.serialized))
        #expect(again.normalized == schema.normalized)
        check(again.printed, has: "option (shop.v1.audit) = { level: 16 };", for: "an option")
        check(again.printed, has: "map<string, .shop.v1.Order.Line> lines = 3;", for: "a map")
        // From protoc: message M { optional int32 a = 1; }, with its hidden oneof and JSON name.
        let generated = "CgdtLnByb3RvIhwKAU0SEQoBYRgBIAEoBUgAUgFhiAEBQgQKAl9hYgZwcm90bzM="
        let expected = "syntax = \"proto3\";\n\nmessage M {\n  optional int32 a = 1;\n}\n"
        #expect(try parse(.protobuf, generated).normalized == expected)
    }

    @Test("the normal form is the same for one meaning, and keeps the order of messages")
    func normalForm() throws {
        let table = """
            same | message M { int32 b = 2; N a = 1; } message N {} | message M { .N a = 1; int32 b = 2; } message N {}
            same | message M { map<int32, M> my_map = 1; } | message M { repeated MyMapEntry my_map = 1; message MyMapEntry { option map_entry = true; int32 key = 1; M value = 2; } }
            same | option go_package = 'a' "b"; option deprecated = true; | option deprecated = true; option go_package = "\\x61\\u0062";
            same | message M { int32 a_b = 1 [json_name = "aB"]; } | message M { int32 a_b = 1; }
            same | import "confluent/meta.proto"; option (confluent.file_meta) = { params: [{key: "b"}, {key: "a"}], doc: "" }; | import "confluent/meta.proto"; option (confluent.file_meta).params = {key: "a"}; option (.confluent.file_meta).params = <key: "b">;
            other | message M {} message N {} | message N {} message M {}
            other | message M { int32 a = 1; } | message M { optional int32 a = 1; }
            other | option (unknown) = 1; | option (unknown) = 2;
            lookup | message M { message N {} map<int32, N> m = 1; } | message M { map<int32, N> m = 1; message N {} }
            """
        for row in rows(table) {
            let (left, right) = (try proto3(row[1]), try proto3(row[2]))
            let found =
                left.normalized == right.normalized
                ? "same" : left.lookupForm == right.lookupForm ? "lookup" : "other"
            check(found, has: row[0], for: row)
        }
    }

    @Test("a message keeps its index in every form")
    func indexes() throws {
        let schema = try proto3(
            "package p; message A {} message B { message C {} map<int32, A> z = 2; message D {} map<int32, A> y = 1; }"
        )
        for text in [schema.printed, schema.normalized, try #require(schema.serialized)] {
            let again = try parse(.protobuf, text)
            let paths = ["C", "B.ZEntry", ".p.B.D", "E"].map(again.messagePath)
            #expect(paths == [[1, 0], [1, 1], [1, 2], nil])
        }
    }

    @Test("a mistake is named, with its place")
    func mistakes() {
        let table = """
            message M { int32 a = 1 } | line 2, column 25: expected ';', found '}'
            message M { | expected '}', found the end
            message M { N a = 1; } | M: the type N is not declared
            message M { message A {} } message N { message M {} M.A a = 1; } | the type M.A is not declared
            message M { int32 a = 1; int32 b = 1; } | a and b both have the number 1
            message M { int32 a = 1; int32 a = 2; } | M.a: this name is declared twice
            message M { int32 a = 0; } | from 1 to 536870911
            message M { int32 a = 19000; } | reserves the numbers
            message M { int32 a = 99999999999; } | an integer of 32 bits
            message M { reserved 1 to 3; int32 a = 2; } | the number 2 is reserved
            message M { reserved "a"; int32 a = 2; } | this name is reserved
            message M { required int32 a = 1; } | proto3 has no required fields
            message M { int32 a = 1 [default = 1]; } | proto3 has no defaults
            message M { map<float, M> a = 1; } | the key of a map
            message M { oneof o { repeated M a = 1; } } | a field in a oneof has no label
            message M { oneof o {} } | at least one field
            enum E { A = 1; } | first value must be 0
            enum E { A = 0; } enum F { A = 0; } | A: this name is declared twice
            import "other.proto"; | the import "other.proto" needs a reference
            option java_package = 3; | has the type string, and cannot be 3
            option go_package = "a\\q"; | an invalid escape
            option go_package = "a | does not end on its line
            /* a | a comment does not end
            """
        for row in rows(table) { check(refusal { try proto3(row[0]) }, has: row[1], for: row[0]) }
        let whole = """
            edition = "2022"; | the edition must be
            message M { int32 a = 1; } | unless the file begins with syntax
            message M { optional int32 a = 1 [default = "x"]; } | the default does not fit
            // nothing here. | the schema is empty
            abcd | neither .proto text nor a descriptor
            """
        for row in rows(whole) {
            check(refusal { try parse(.protobuf, row[0]) }, has: row[1], for: row[0])
        }
    }

    @Test("a file sees its imports, and what those import publicly")
    func imports() throws {
        func flaw(_ middle: String) -> String {
            refusal {
                try parse(
                    .protobuf, "import 'b'; message C { optional a.A a = 1; }",
                    imports: ["a": "package a; message A {}", "b": middle])
            }
        }
        check(flaw("import public 'a';"), has: "", for: "public")
        check(flaw("import 'a';"), has: "a.A is not declared", for: "plain")
        let own = try parse(
            .protobuf,
            "import 'google/protobuf/timestamp.proto'; message M { optional google.protobuf.Timestamp t = 1; }",
            imports: [
                "google/protobuf/timestamp.proto":
                    "package google.protobuf; message Timestamp { optional string day = 1; }"
            ])
        #expect(try own.json(of: [0x0a, 3, 0x0a, 1, 0x78]) == #"{"t":{"day":"x"}}"#)
    }

    @Test("the deepest schema fits a small stack, and a deeper one is refused")
    func depth() async {
        let option = "option (o) = \(nested(31, "{ m ", "{}", "}"));"
        let head =
            "import 'google/protobuf/descriptor.proto'; message O { optional O m = 1; } extend google.protobuf.MessageOptions { optional O o = 1000; }"
        for opening in ["message M { ", "oneof o { group G = 1 { "] {
            let closing = opening.hasPrefix("oneof") ? "}}" : "}"
            for (count, expected) in [
                (31, "fits"), (32, "more than 32 levels"), (5000, "more than 32 levels"),
            ] {
                let found = await onSmallStack {
                    let schema = try parse(
                        .protobuf,
                        "\(head) message T { \(nested(count, opening, option, closing)) }")
                    let again = try parse(.protobuf, schema.serialized ?? "")
                    return try again.normalized == schema.normalized
                        && again.verdict(reading: schema) == "" ? "fits" : "differs"
                }
                check(found, has: expected, for: "\(count) of \(opening)")
            }
        }
    }

    @Test("whatever survives damage prints as something that reads back the same")
    func damage() throws {
        let words = Self.rich.replacing(";", with: " ;").split(whereSeparator: \.isWhitespace).map(
            String.init)
        let descriptor = try #require(
            Base64.decode(try parse(.protobuf, Self.rich).serialized ?? ""))
        var (dice, accepted) = (Dice(seed: 1), 0)
        for round in 0..<300 {
            let text =
                round % 2 == 0
                ? dice.damaged(words) { $0.one(of: ["0", "-1", "max", "{", "''", "1e99", "."]) }
                    .joined(separator: " ")
                : Base64.encode(dice.damaged(descriptor))
            guard let schema = try? parse(.protobuf, text) else { continue }
            accepted += 1
            #expect(try parse(.protobuf, schema.printed).printed == schema.printed, "\(text)")
            #expect(
                try parse(.protobuf, schema.normalized).normalized == schema.normalized, "\(text)")
        }
        #expect(accepted >= 5)
    }
}

func proto3(_ text: String) throws(SchemaError) -> ParsedSchema {
    try parse(.protobuf, "syntax = \"proto3\";\n" + text)
}
