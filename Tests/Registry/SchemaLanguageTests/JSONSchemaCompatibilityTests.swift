internal import ApusSchemas
internal import Testing

@Suite("One JSON Schema accepts another's data")
struct JSONSchemaCompatibilityTests {
    /// Spells out `S` and `N`, which are a string and a number, `P` for properties, and `CLOSED`.
    private func schema(_ text: String) throws -> ParsedSchema {
        let words: KeyValuePairs = [
            "CLOSED": "'additionalProperties':false", "P{": "'properties':{",
            ":S": ":{'type':'string'}",
            ":N": ":{'type':'number'}", "[S": "[{'type':'string'}", ",N": ",{'type':'number'}",
        ]
        return try parse(.json, json(words.reduce(text) { $0.replacing($1.key, with: $1.value) }))
    }

    @Test("each change has its verdict")
    func verdicts() throws {
        // The old schema, the new one, the problems, and "lenient" if that policy allows the change.
        let table = """
            {'type':'integer','minimum':1,'multipleOf':0.5} | {'type':['number','null'],'exclusiveMinimum':0,'multipleOf':0.25} |
            {'type':'number'} | {'type':'integer'} | TYPE_NARROWED /
            {'maximum':5} | {'exclusiveMaximum':5} | EXCLUSIVE_MAXIMUM_DECREASED /
            {'type':'string'} | {'minLength':1,'pattern':'a','maxItems':0} | MIN_LENGTH_ADDED /, PATTERN_ADDED /
            {'enum':['a','bc']} | {'type':'string','maxLength':2} |
            {'enum':['a','b']} | {'enum':['a','c']} | ENUM_ARRAY_NARROWED /
            {'enum':['a'],'pattern':'(?=a)'} | {'enum':['a','b'],'pattern':'(?=a)'} |
            {P{'a':S},CLOSED} | {'type':'object',P{'a':S,'b':N},CLOSED} |
            {P{'a':S,'b':N}} | {P{'a':S}} |
            {P{'a':S}} | {P{'a':S,'b':{'title':'anything'}}} |
            {P{'a':{P{}}}} | {P{'a':{P{'b':N}}}} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /a/b | lenient
            {'items':{P{'a':S},CLOSED}} | {'items':{CLOSED}} | PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL /*/a | lenient
            {P{'a':S}} | {P{'a':S},CLOSED} | ADDITIONAL_PROPERTIES_REMOVED /* | lenient
            {P{'a':S}} | {P{'a':N}} | TYPE_CHANGED /a
            {'additionalProperties':S} | {P{'a':S,'b':N}} | TYPE_CHANGED /b
            {'patternProperties':{'^x':S},CLOSED} | {P{'xy':N,'z':N}} | TYPE_CHANGED /xy
            {P{'a':S}} | {P{'a':S},'required':['a']} | REQUIRED_ATTRIBUTE_ADDED /a
            {CLOSED} | {P{'a':{'default':1}},'required':['a']} |
            {P{'a':S}} | {'dependencies':{'a':['b']}} | DEPENDENCY_ARRAY_EXTENDED /
            {'items':[S],'additionalItems':false} | {@2020,'prefixItems':[S,N]} |
            {'items':[S]} | {'items':[S,N]} | ITEM_ADDED_TO_OPEN_CONTENT_MODEL /1 | lenient
            {'type':'array'} | {'items':S,'uniqueItems':true} | UNIQUE_ITEMS_ADDED /, TYPE_NARROWED /*
            {'contains':{'type':'integer'}} | {'contains':N} |
            {'contains':N} | {'contains':S} | CONTAINS_NARROWED /
            {'type':['string','number']} | {'oneOf':[{'type':'null'},N,{'type':'string'}]} |
            {'anyOf':[S,N]} | {'type':['number','string']} |
            {'oneOf':[S,N]} | {'oneOf':[S]} | SUM_TYPE_NARROWED /
            {'oneOf':[{P{'a':S}},{P{'b':S}}]} | {'oneOf':[{P{'b':S}},{P{'a':N}}]} | TYPE_CHANGED /a
            {'anyOf':[{P{'a':S}}]} | {P{'a':N}} | TYPE_CHANGED /a
            {'anyOf':[{P{'a':S}},{'type':'null'}]} | {'anyOf':[{P{'a':S,'b':N}},{'type':'null'}]} | PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL /b | lenient
            {'not':N} | {'not':{'type':'integer'}} |
            {'not':{'type':'integer'}} | {'not':N} | NOT_TYPE_EXTENDED /
            {'if':S,'then':{'maxLength':1}} | {'if':S,'then':{'maxLength':2}} |
            {'if':S,'then':{'maxLength':2}} | {'if':S,'then':{'maxLength':1}} | CONDITION_CHANGED /
            {@2020,'allOf':[{P{'a':S}}],'unevaluatedProperties':false} | {@2020,'allOf':[{P{'a':S,'b':N}}],'unevaluatedProperties':false} |
            {@2020,'allOf':[{P{'a':S}}],'unevaluatedProperties':false} | {@2020,'allOf':[{P{'a':N}}],'unevaluatedProperties':false} | TYPE_CHANGED /a
            {P{'next':{'$ref':'#'},'a':S}} | {P{'next':{P{'next':{'$ref':'#'},'a':N}},'a':S}} | TYPE_CHANGED /next/a
            """
        for row in rows(table) {
            let (old, new) = (try schema(row[0]), try schema(row[1]))
            #expect(try new.verdict(reading: old) == row[2], "\(row)")
            #expect(
                try new.verdict(reading: old, isLenient: true) == (row.count == 4 ? "" : row[2]),
                "lenient: \(row)")
        }
    }

    @Test("a property added to an open object names both ways out")
    func wording() throws {
        var budget = SchemaBudget()
        let found = try schema("{P{'a':S}}").problems(reading: try schema("{P{}}"), budget: &budget)
        for part in ["at /a", "additionalProperties: false", "compatibilityPolicy=LENIENT"] {
            check(found.map(\.description).joined(), has: part, for: "the problem")
        }
    }

    /// A typed schema without defaults, patterns of properties or `oneOf`: those make the rules hopeful.
    private func randomSchema(_ dice: inout Dice, depth: Int) -> String {
        let leaves = [
            "true", "false", "{'type':'integer'}", "{'type':'number','minimum':1}",
            "{'enum':[1,'a']}",
            "{'type':['string','null'],'maxLength':1}", "{'type':'array','items':{'$ref':'#'}}",
        ]
        if depth == 0 { return dice.one(of: leaves) }
        let (a, b) = (
            randomSchema(&dice, depth: dice.below(depth)),
            randomSchema(&dice, depth: dice.below(depth))
        )
        let typed = "'type':['null','number','string','array','object']"
        return dice.one(of: [
            "{'anyOf':[\(a),\(b)]}", "{'allOf':[\(a),\(b)]}", "{\(typed),'not':\(a)}",
            "{\(typed),'if':\(a),'then':\(b)}",
            "{'type':'object','properties':{'a':\(a)},'additionalProperties':\(b)}",
            "{'type':'object','properties':{'b':\(a)},'required':['b']}",
            "{'type':'array','items':[\(a)],'additionalItems':\(b)}",
            "{'type':'array','contains':\(a)}",
        ])
    }

    @Test(
        "a random schema reads its own data, and a reader that passes accepts the writer's values")
    func soundness() throws {
        let scalars = ["null", "0", "1", "1.5", "'a'", "'ab'", "[]", "{}"]
        let values =
            (scalars + scalars.flatMap { ["[\($0)]", "[1,\($0)]", "{'a':\($0)}", "{'b':\($0)}"] })
            .map(json)
        var dice = Dice(seed: 3)
        let schemas = try (0..<40).map { _ in try parse(.json, json(randomSchema(&dice, depth: 3)))
        }
        let accepted = schemas.map { schema in
            Set(values.filter { (try? schema.bytes(of: $0)) != nil })
        }
        var passed = 0
        for read in schemas.indices {
            #expect(
                try schemas[read].verdict(reading: schemas[read]) == "", "\(schemas[read].printed)")
            for written in schemas.indices
            where try schemas[read].verdict(reading: schemas[written]) == "" {
                passed += 1
                #expect(
                    accepted[written].isSubset(of: accepted[read]),
                    "\(schemas[read].printed) \(schemas[written].printed)")
            }
        }
        #expect(passed > 2 * schemas.count)
    }

    @Test("a damaged schema is refused, or reads its own data")
    func damage() throws {
        var (dice, accepted) = (Dice(seed: 4), 0)
        for _ in 0..<400 {
            let words = json(randomSchema(&dice, depth: 3)).split(
                separator: "\"", omittingEmptySubsequences: false)
            let text = dice.damaged(words) {
                $0.one(of: ["oneOf", "$ref", "$id", "#", "pattern", "propertyNames", "const"])
            }
            guard let schema = try? parse(.json, text.joined(separator: "\"")) else { continue }
            accepted += 1
            #expect(try schema.verdict(reading: schema) == "", "\(schema.printed)")
        }
        #expect(accepted >= 30)
    }
}
