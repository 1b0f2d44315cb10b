import ApusPrimitives
import Testing

@testable import ApusSQL

/// The bytes after reading and writing them, or the failure.
private func rewritten(
    _ text: String, _ kind: SQLFormat.Kind, _ fields: [SQLField], isKey: Bool = false
) -> String {
    var row: [SQLValue] = [7]
    do {
        let coder = try ColumnCoder(SQLFormat(kind), fields: fields, isKey: isKey)
        guard try coder.read(Bytes(text), header: nil, schemas: nil, into: &row) else {
            return "no row"
        }
        let writer =
            kind.isWritable
            ? coder : try ColumnCoder(SQLFormat(.json), fields: fields, isKey: isKey)
        return try writer.write(row[1...], encoder: nil)?.text ?? "no bytes"
    } catch {
        return row.count == 1 ? "! \((error as? Failure)?.reason ?? "")" : "the row has changed"
    }
}

/// An expectation that begins with `!` is the start of a failure.
private func check(
    _ found: String, _ wanted: String, sourceLocation: SourceLocation = #_sourceLocation
) {
    #expect(
        (wanted.hasPrefix("!") ? String(found.prefix(wanted.count)) : found) == wanted,
        sourceLocation: sourceLocation)
}

private func columns(_ types: SQLType...) -> [SQLField] {
    zip(["A", "B", "C"], types).map(SQLField.init)
}

@Suite struct FormatTests {
    @Test("a JSON value is converted to its column's type, or the failure names its place")
    func jsonTypes() {
        let money = SQLType.decimal(precision: 22, scale: 2)
        let cases: [(SQLType, String, String)] = [
            (.int, #""-42""#, "-42"), (.int, "-7.9", "-7"), (.int, "2147483648", "! the column A:"),
            (.bigint, "9007199254740993.5", "9007199254740993"), (.bigint, "1e400", "!"),
            (.int, "NaN", "!"),
            (.boolean, #""true""#, "!"), (.double, "3", "3.0"), (.double, #""NaN""#, #""NaN""#),
            (.array(.double), "[12500000, -0.00025, 1e21]", "[1.25E7,-2.5E-4,1.0E21]"),
            (money, "12345678901234567890.1", "12345678901234567890.10"), (money, "0.125", "!"),
            (money, "1e20", "!"), (money, "2." + String(repeating: "0", count: 50), "2.00"),
            (.string, "2.50", #""2.50""#),
            (.string, #"["x",null,{"y": 1.0}]"#, #""[x, null, {\"y\":1.0}]""#),
            (.bytes, #""QXB1cw""#, #""QXB1cw==""#), (.bytes, #""?""#, "!"),
            (.string, #""\q""#, "!"),
            (.date, #""19000""#, "19000"), (.time, "-1", "!"), (.timestamp, #""2024-05-01""#, "!"),
            (.map(.int), #"{"k":1,"K":null,"k":"3"}"#, #"{"K":null,"k":3}"#),
            (.structure(columns(.int, .date)), #"{"z":[],"b":4}"#, #"{"A":null,"B":4}"#),
            (
                .array(.structure(columns(.int))), #"[{},{"a":[]}]"#,
                "! the column A[2]->A: the ARRAY"
            ),
        ]
        for (type, text, wanted) in cases {
            check(
                rewritten("{\"a\": \(text)}", .json, columns(type)),
                wanted.hasPrefix("!") ? wanted : "{\"A\":\(wanted)}")
        }
    }

    @Test("a member matches a name exactly, or else in upper case")
    func jsonNames() {
        let fields = ["ID", "id", "Qty", "É"].map { SQLField($0, .int) }
        let cases: [(String, String)] = [
            (#"{"id":1,"qty":2,"é":3}"#, #"{"ID":1,"id":1,"Qty":null,"É":3}"#),
            (#"{"ID":1,"Id":"x","\u0051ty":2}"#, #"{"ID":1,"id":null,"Qty":2,"É":null}"#),
            (#"{"id":1,"Qty":true}"#, "! the column Qty"), (" null ", "no row"),
            ("5", "! the value"),
            ("", "! the value: the bytes are not JSON"), (#"{"id":"\"#, "!"),
        ]
        for (text, wanted) in cases { check(rewritten(text, .json, fields), wanted) }
        let entries = "\0\0\0\0\u{9}" + #"{"a":[{"key":"k","value":1}]}"#
        check(rewritten(entries, .jsonSchema, columns(.map(.int))), #"{"A":{"k":1}}"#)
        check(rewritten(entries, .json, []), "! the value: the bytes are not JSON; if they name")
    }

    @Test("a delimited line has a field for each column, and an empty one is null")
    func delimited() {
        let cases: [(String, String)] = [
            (#"-3,"a,""b""" ,TRUE"#, #""-3","a,""b""",true"#), (#","","#, #",,"#),
            ("\n4,x ,yes\r\nmore", #"4,"x ",false"#), ("1,x", "! the value: the line has 2 fields"),
            (#"1,"x,true"#, "! the value: a quote"), (#"1,"x"y,true"#, "!"),
            ("x,,", "! the column A"),
        ]
        for (text, wanted) in cases {
            check(rewritten(text, .delimited, columns(.int, .string, .boolean)), wanted)
        }
        check(rewritten("", .delimited, columns(.int)), "")
    }

    @Test("a single key column stands alone, and a format refuses what it cannot hold")
    func keys() {
        let cases: [(SQLFormat.Kind, [SQLField], String, String)] = [
            (.json, columns(.int), " 5", "5"), (.json, columns(.int), "null", "no row"),
            (.json, columns(.int, .int), "{}", #"{"A":null,"B":null}"#),
            (.avro, [], "?", "no bytes"),
            (.kafka, columns(.int), "abcd", "abcd"),
            (.kafka, columns(.double), "abcdefgh", "abcdefgh"),
            (.kafka, columns(.bigint), "abcd", "! the key column A: BIGINT has 8 bytes"),
            (.kafka, columns(.int, .int), "", "! the format KAFKA holds one"),
            (.kafka, columns(.date), "", "! the format KAFKA cannot"),
            (.delimited, columns(.array(.int)), "", "! the format DELIMITED cannot"),
            (.absent, columns(.int), "", "! the format NONE"),
            (.json, columns(.array(.map(.int))), "", "! the key column A has a MAP"),
        ]
        for (kind, fields, text, wanted) in cases {
            check(rewritten(text, kind, fields, isKey: true), wanted)
        }
    }
}
