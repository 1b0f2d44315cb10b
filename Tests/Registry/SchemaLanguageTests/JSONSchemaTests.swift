internal import ApusPatterns
internal import ApusSchemas
internal import Testing

/// JSON in which single quotes stand for double ones, and `@4` or `@2020` for a draft's `$schema`.
func json(_ text: String) -> String {
    text.replacing("@4", with: "'$schema':'http://json-schema.org/draft-04/schema#'")
        .replacing("@2019", with: "'$schema':'https://json-schema.org/draft/2019-09/schema'")
        .replacing("@2020", with: "'$schema':'https://json-schema.org/draft/2020-12/schema'")
        .replacing("'", with: "\"")
}

@Suite("JSON Schemas are read, and data is checked against them")
struct JSONSchemaTests {
    @Test("printing keeps order and numbers, and the normal form sorts members")
    func printing() throws {
        let schema = try parse(
            .json, json("\u{feff}{ 'title': 'T',\r\n 'enum': [1.50, {'b': 1, 'a': 2}] }\n"))
        #expect(schema.printed == json("{'title':'T','enum':[1.50,{'b':1,'a':2}]}"))
        #expect(schema.normalized == json("{'enum':[1.50,{'a':2,'b':1}],'title':'T'}"))
        #expect(schema.name == "T")
        #expect(try schema.json(of: Array(" [ 9007199254740993 ] ".utf8)) == "[9007199254740993]")
        check(refusal { try schema.json(of: [0x31, 0]) }, has: "not JSON", for: "a trailing byte")
    }

    @Test("a mistake is named, with its place")
    func mistakes() {
        let table = """
            {'properties':{'a':{'type':'text'}}} | at /properties/a: type must be one of null,
            {'items':[3]} | at /items/0: a schema is an object, true or false, not a number
            {@2020,'items':[{}]} | at /items: a schema is an object
            {'required':true} | required must be a list of names
            {'minLength':-1} | an integer from 0 on
            {'multipleOf':0} | above 0
            {'exclusiveMinimum':true} | must be a number
            {'$ref':'#/definitions/a'} | leads to nothing
            {'$ref':'https://example.com/a.json'} | needs a reference of that name
            {'pattern':'(?=a)','unknown':{'type':3}} |
            """
        for row in rows(table) {
            check(refusal { try parse(.json, json(row[0])) }, has: row[1], for: row[0])
        }
    }

    @Test("each keyword accepts one value and refuses another")
    func keywords() throws {
        let table = #"""
            {'type':['integer','null']} | 1.0 | 1.5 | expected null or integer, found a fraction
            {'enum':[{'a':1,'b':[0]}]} | {'b':[-0.0],'a':1e0} | {'a':1} | expected one of
            {'const':'\u00e9'} | '\u00e9' | 'e\u0301' | expected one of
            {'maximum':9007199254740992} | 9007199254740992 | 9007199254740993 | does not meet maximum
            {@4,'minimum':-0.5,'exclusiveMinimum':true} | -0.25 | -5e-1 | -0.5 does not meet exclusiveMinimum -0.5
            {'multipleOf':0.01} | 1e999999999999999999999 | 0.015 | a multiple of 0.01
            {'maxLength':1} | '😀' | 'ab' | 2 does not meet maxLength 1
            {'pattern':'^\\p{Lu}.$'} | 'Ü😀' | 'üx' | does not match the pattern
            {'properties':{'a':{'items':{'required':['b']}}}} | {'a':[1]} | {'a':[1,{}]} | at /a/1: the required property 'b'
            {'patternProperties':{'^x':{}},'additionalProperties':false} | {'xy':1} | {'y':1} | at /y: the schema does not allow
            {'propertyNames':{'maxLength':1}} | {'a':1} | {'ab':1} | the name 'ab' is not allowed
            {'dependencies':{'a':['b'],'c':{'maxProperties':1}}} | {'c':1} | {'a':1} | 'a' needs the property 'b'
            {'items':[{}],'additionalItems':false} | [1] | [1,2] | at /1
            {'prefixItems':[false],'uniqueItems':true} | [1,true] | [1,1.0] | item 1 repeats
            {@2019,'contains':{'const':1},'maxContains':1} | [1,2] | [1,1] | too many items
            {'oneOf':[{'type':'integer'},{'minimum':2}]} | 1 | 2 | more than one alternative
            {'anyOf':[{'type':'null'},{'items':false}]} | [] | [1] | at /0
            {'if':{'minimum':5},'then':{'not':{'const':7}},'else':{'const':1}} | 6 | 7 | under 'not'
            {@2020,'anyOf':[{'properties':{'a':{}}},{'properties':{'b':{'const':1}}}],'unevaluatedProperties':false} | {'a':1,'b':1} | {'b':2} | at /b
            {@2020,'prefixItems':[{}],'contains':{'const':2},'unevaluatedItems':false} | [1,2] | [1,2,3] | at /2
            {'$ref':'#/definitions/a~1%25','type':'null','definitions':{'a/%':{'type':'string'}}} | '' | null | expected string
            {'$ref':'#/definitions/%+5','definitions':{'%+5':{'type':'string'},'\u0005':{}}} | '' | null | expected string
            {'$ref':'#/definitions/%+5','definitions':{'\u0005':{'type':'string'}}} | '' | null | expected string
            {@2020,'$id':'http://h/a/b','$ref':'../c#x','$defs':{'c':{'$id':'/c','$anchor':'x','const':1}}} | 1 | 2 | expected one of
            {@2020,'$id':'o','$dynamicAnchor':'n','$ref':'l','maxItems':1,'$defs':{'l':{'$id':'l','$dynamicAnchor':'n','items':{'$dynamicRef':'#n'}}}} | [[1]] | [[1,2]] | at /0
            {'$ref':'http://json-schema.org/draft-07/schema#'} | {} | {'type':1} | expected a schema
            {'items':{'pattern':'(?=a)'}} | [1] | ['a'] | cannot be checked
            {'items':{'$ref':'#/items'}} | [] | [1] | refers to itself without end
            """#
        for row in rows(table) {
            let schema = try parse(.json, json(row[0]))
            check(refusal { try schema.bytes(of: json(row[1])) }, has: "", for: row)
            check(refusal { try schema.bytes(of: json(row[2])) }, has: row[3], for: row)
        }
    }

    @Test("a reference is found by its name, from the base, or by its id")
    func references() throws {
        let other = json("{'$id':'urn:other','definitions':{'n':{'$ref':'number.json'}}}")
        for reference in ["other.json", "./other.json", "https://h/other.json", "urn:other"] {
            let schema = try parse(
                .json,
                json(
                    "{'$id':'https://h/main.json','items':{'$ref':'\(reference)#/definitions/n'}}"),
                imports: ["number.json": json("{'type':'number'}"), "other.json": other])
            check(
                refusal { try schema.bytes(of: "[1,null]") }, has: "at /1: expected number",
                for: reference)
        }
    }

    @Test("patterns search Unicode text, and never backtrack")
    func patterns() throws {
        let table = #"""
            b+ | abbc | ac
            ^[^а-я\d]{2}$ | é😀 | éж
            ^\uD83D\uDE00\u{e9}\W$ | 😀éü | 😀éu
            ^[\w-.\P{L}]+$ | a-.€ | aß
            ^a[^]\S$ | a-ü | a-
            ^(a*)*b$ | aab | aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa
            """#
        for row in rows(table) {
            let pattern = try TextPattern(row[0])
            #expect(
                row.dropFirst().map { pattern.search($0, stepLimit: 5000).found } == [true, false],
                "\(row)")
        }
        #expect(
            try TextPattern("a{100}b").search(String(repeating: "a", count: 999), stepLimit: 5000)
                .found == nil)
        for source in [#"(a)\1"#, "(?<!a)b", #"\p{Greek}"#, #"\p"#, #"\uD83D"#, "(a{200}){200}"] {
            #expect((try? TextPattern(source)) == nil, "\(source)")
        }
    }

    @Test("deep schemas and data fit a small stack, and endless work is cut off")
    func bounds() async throws {
        let chain = (0..<1000).map {
            "'\($0)':{'items':{'$ref':'#/definitions/\(($0 + 1) % 1000)'}}"
        }.joined(separator: ",")
        let schemas = [
            nested(99, "{'items':", "{}", "}"),
            "{'$ref':'#/definitions/0','definitions':{\(chain)}}",
            "{'anyOf':[{'type':'null'},{'allOf':[{'items':{'$ref':'#'},'uniqueItems':true}]}]}",
            "{'enum':[\(nested(98, "[", "", "]"))]}",
            "{'items':{'$ref':'#'},'pattern':'\(nested(99, "(", "a*", ")"))'}",
        ]
        for text in schemas {
            let found = await onSmallStack {
                let schema = try parse(.json, json(text))
                _ = try schema.bytes(
                    of: nested(98, "[", text.contains("pattern") ? "\"\"" : "", "]"))
                return try parse(.json, schema.normalized).verdict(reading: schema)
            }
            check(found, has: "", for: text.prefix(40))
        }
        var limits = SchemaLimits()
        limits.steps = 5000
        let constants = (0..<100).map { "{'const':\($0)}" }.joined(separator: ",")
        let titled = try parse(.json, json("{'items':{'oneOf':[\(constants),{'minimum':99}]}}"))
        let many = "[\(String(repeating: "7.0,", count: 100))99]"
        check(
            refusal { try titled.bytes(of: many, limits: limits) },
            has: "at /100: the value fits more", for: "constants")
        let long = try parse(
            .json,
            json("{'items':{'dependencies':{'\(String(repeating: "a", count: 300_000))':[]}}}"))
        check(
            refusal { try long.bytes(of: "[{},{},{},{},{}]", limits: limits) }, has: "5000 steps",
            for: "a long name")
        let doubling = try parse(
            .json, json("{'allOf':[{'items':{'$ref':'#'}},{'items':{'$ref':'#'}}]}"))
        check(
            refusal { try doubling.bytes(of: nested(60, "[", "", "]"), limits: limits) },
            has: "5000 steps", for: "doubling")
    }
}
