import ApusSchemas
import Testing

@Suite("Avro schemas") struct AvroSchemaTests {
    @Test("printing removes layout only, and is stable")
    func printing() throws {
        let cases: [(String, String)] = [
            ("\u{feff} { 'type' : 'string' }\r\n", "'string'"),
            ("{'x':1.50,'type':'long'}", "{'type':'long','x':1.50}"),
            (
                "{'fields':[{'default':null,'order':'ascending','type':['null','a.R'],'name':'f'}],"
                    + "'doc':'d','name':'a.R','type':'record','aliases':['a.Q','b.Q']}",
                "{'type':'record','name':'R','namespace':'a','doc':'d','fields':[{'name':'f',"
                    + "'type':['null','R'],'default':null}],'aliases':['Q','b.Q']}"
            ),
            (
                Avro.record("f {'type':'fixed','name':'.F','size':2}", "g 'F'", name: "a.R"),
                "{'type':'record','name':'R','namespace':'a','fields':[{'name':'f','type':{'type':"
                    + "'fixed','name':'F','namespace':'','size':2}},{'name':'g','type':'F'}]}"
            ),
            (
                "[{'type':'fixed','name':'a.int','size':1},{'type':'array','items':{'type':'a.int'}}]",
                "[{'type':'fixed','name':'int','namespace':'a','size':1},{'type':'array','items':'a.int'}]"
            ),
        ]
        for (text, expected) in cases {
            #expect(try Avro.parse(text).printed == Avro.json(expected))
            #expect(try Avro.parse(expected).printed == Avro.json(expected))
        }
    }

    @Test("the normal form sorts properties but not fields, and a lookup ignores Java's strings")
    func forms() throws {
        let first = try Avro.parse(Avro.record("b 'int','y':{'q':1,'p':2},'x':0", "a 'string'"))
        let second = try Avro.parse(Avro.record("b 'int','x':0,'y':{'p':2,'q':1}", "a 'string'"))
        #expect(first.printed != second.printed && first.firstDifference(from: second) == nil)
        let swapped = try Avro.parse(Avro.record("a 'string'", "b 'int','x':0,'y':{'p':2,'q':1}"))
        #expect(
            swapped.firstDifference(from: first)
                == Avro.json("at /fields/0/name: 'a' instead of 'b'"))
        let java = try Avro.parse("{'type':'string','avro.java.string':'String'}")
        #expect(java.normalized != java.lookupForm && java.lookupForm == "\"string\"")
    }

    @Test("an invalid schema is refused with its place and the cause")
    func invalid() {
        let cases: [(String, String)] = [
            ("{", "not JSON"), ("'int' /* open *", "not JSON"), ("7", "not a number"),
            ("{}", "\"type\" is missing"),
            (
                Avro.record("a " + Avro.record("b 'strng'", name: "Q")),
                "at /a/b: the type 'strng' is unknown; did you mean 'string'?"
            ),
            (Avro.record("a 'int'", "a 'long'"), "has the field 'a' twice"),
            (Avro.record("a " + Avro.record()), "'R' is defined twice"),
            (Avro.record(name: "int"), "like a primitive"), ("['int','int']", "contains int twice"),
            ("[['int']]", "directly contain a union"), ("{'type':'map'}", "has no \"values\""),
            (Avro.symbols("AA"), "the symbol 'A' twice"),
            (Avro.symbols("A", more: ",'default':'B'"), "'B' is not a symbol"),
            ("{'type':'fixed','name':'F','size':-1}", "\"size\" of 0 or more"),
            ("{'type':'record','name':'R'}", "needs an array \"fields\""),
            (Avro.record("a 'int','order':'up'"), "ascending, descending or ignore"),
        ]
        for (text, expected) in cases {
            let message = Avro.failure { try Avro.parse(text) }
            #expect(message.contains(expected), "\(text)")
        }
    }

    @Test("a name that Avro forbids is a flaw, so that a stored schema can still be used")
    func flaws() throws {
        #expect(
            try Avro.parse(Avro.record("first-name 'int'")).flaw?.message.contains("first-name")
                == true)
        #expect(try Avro.parse(Avro.record("größe 'int'", name: "my-shop.R")).flaw == nil)
    }

    @Test("a shared reference is loaded once, and stays a name when printed")
    func references() throws {
        let stored = [
            "Id": Avro.source("{'type':'fixed','name':'Id','size':1}"),
            "A": Avro.source(Avro.record("id 'Id'", name: "A"), ["Id"]),
            "B": Avro.source(Avro.record("id 'Id'", "next ['null','B']", name: "B"), ["Id"]),
            "Loop": Avro.source("'int'", ["Loop"]),
            "Other": SchemaSource(type: .json, text: "{}"),
        ]
        var asked: [String] = []
        func resolve(_ text: String, _ references: [String]) throws -> ParsedSchema {
            var budget = SchemaBudget()
            return try ParsedSchema.resolving(Avro.source(text, references), budget: &budget) {
                asked.append($0.subject)
                return stored[$0.subject].map(ReferenceTarget.source)
            }
        }
        let schema = try resolve("['A','B','Id']", ["A", "B"])
        #expect(asked == ["A", "Id", "B"] && schema.printed == Avro.json("['A','B','Id']"))
        #expect(
            try Avro.decode([2, 65, 2, 66, 0], schema)
                == Avro.json("{'B':{'id':'A','next':{'id':'B','next':null}}}"))
        for (name, expected) in [
            ("Loop", "refers back"), ("None", "does not exist"), ("Other", "not Avro"),
        ] {
            let message = Avro.failure { try resolve("'int'", [name]) }
            #expect(message.contains(expected))
        }
    }

    @Test("compatibility follows Avro's resolution, and names each problem's rule and path")
    func compatibility() throws {
        func time(_ unit: String) -> String { "{'type':'long','logicalType':'timestamp-\(unit)'}" }
        let list = Avro.record("n 'int'", "next ['null','R']")
        // The reader, the writer, and the problems.
        let cases: [(String, String, String)] = [
            ("'double'", "'int'", ""), ("'bytes'", "'string'", ""),
            ("'int'", "'long'", "TYPE_MISMATCH /"),
            ("['null','long']", "'int'", ""), ("'long'", "['int','long']", ""),
            ("'int'", "['null','int']", "TYPE_MISMATCH /"),
            ("['null','int']", "['null','string']", "MISSING_UNION_BRANCH /"),
            (Avro.record("a 'int'"), Avro.record("b 'int'", "a 'int'"), ""),
            (Avro.record("a 'int','default':1"), Avro.record(), ""),
            (Avro.record("a 'int','aliases':['b']"), Avro.record("b 'int'"), ""),
            (
                Avro.record("a 'int'", "b 'int'"), Avro.record(),
                "READER_FIELD_MISSING_DEFAULT_VALUE /a,READER_FIELD_MISSING_DEFAULT_VALUE /b"
            ),
            (Avro.record(name: "x.R"), Avro.record(name: "y.R"), ""),
            (Avro.record(name: "Q"), Avro.record(), "NAME_MISMATCH /"),
            (Avro.record(name: "Q", more: ",'aliases':['R']"), Avro.record(), ""),
            (Avro.symbols("BA"), Avro.symbols("A"), ""),
            (Avro.symbols("A"), Avro.symbols("AB"), "MISSING_ENUM_SYMBOLS /"),
            (Avro.symbols("A", more: ",'default':'A'"), Avro.symbols("AB"), ""),
            (
                "{'type':'fixed','name':'F','size':1}", "{'type':'fixed','name':'F','size':2}",
                "FIXED_SIZE_MISMATCH /"
            ),
            (time("micros"), time("millis"), "warning LOGICAL_TYPE_CHANGED /"),
            (time("micros"), "'long'", ""),
            (list, list, ""),
            (
                Avro.record(
                    "a {'type':'array','items':['null'," + Avro.record("b 'int'", name: "Q") + "]}"),
                Avro.record(
                    "a {'type':'array','items':" + Avro.record("b 'string'", name: "Q") + "}"),
                "TYPE_MISMATCH /a/b"
            ),
        ]
        for (reader, writer, expected) in cases {
            var budget = SchemaBudget()
            let problems = try Avro.parse(reader).problems(
                reading: Avro.parse(writer), budget: &budget)
            let found = problems.map { "\($0.isWarning ? "warning " : "")\($0.rule) \($0.path)" }
            #expect(found.joined(separator: ",") == expected, "\(reader) reading \(writer)")
        }
    }

    @Test("an invalid default does not count, and one that only some readers take is a warning")
    func defaults() throws {
        let decimal = "{'type':'bytes','logicalType':'decimal','precision':4}"
        let cases: [(String, String, String)] = [
            ("'int'", "null", "error"), ("['null','int']", "'null'", "error"),
            (Avro.symbols("A"), "'B'", "error"), (decimal, "0", "error"), (decimal, "'0'", ""),
            ("'double'", "'1.5'", ""), ("'double'", "'NaN'", ""), ("['double']", "'NaN'", "error"),
            ("['int','null']", "null", "warning"),
            ("{'type':'fixed','name':'F','size':2}", "''", "warning"),
        ]
        for (type, value, expected) in cases {
            var budget = SchemaBudget()
            let problems = try Avro.parse(Avro.record("a \(type),'default':\(value)"))
                .problems(reading: Avro.parse(Avro.record()), budget: &budget)
            let found = problems.map { $0.isWarning ? "warning" : "error" }.joined()
            #expect(found == expected, "\(type) \(value)")
            #expect(problems.allSatisfy { $0.rule == "INVALID_DEFAULT_VALUE" && $0.path == "/a" })
        }
    }

    @Test("a level decides the directions, and the remedy is for the author of the new schema")
    func levels() throws {
        let (old, new) = (
            try Avro.parse(Avro.record("a 'int'")), try Avro.parse(Avro.record("b 'int'"))
        )
        var budget = SchemaBudget()
        let counts = try CompatibilityLevel.allCases.map {
            try new.problems(following: old, level: $0, budget: &budget).count
        }
        #expect(counts == [0, 1, 1, 1, 1, 2, 2])
        let problems = try new.problems(following: old, level: .full, budget: &budget)
        #expect(
            problems[0].remedy == "give it a default"
                && problems[1].remedy.hasPrefix("keep the field"))
    }
}
