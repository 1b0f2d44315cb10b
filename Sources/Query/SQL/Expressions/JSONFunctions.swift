internal import ApusJSONText
internal import ApusPrimitives

/// PostgreSQL's functions and operators of JSON. They take arrays, structs and maps, and text that is JSON.
extension Function {
    static let json: [String: Function] = [
        Expression.jsonLiteral: jsonLiteral,
        "JSON_ARRAY_LENGTH": jsonLength, "JSONB_ARRAY_LENGTH": jsonLength,
        "JSON_TYPEOF": jsonType, "JSONB_TYPEOF": jsonType,
        "JSON_TYPEOF of a part": ofDocument(2...3, gives: .string) { document, values, _ in
            document.part(at: values.dropFirst()).map { .string(Document.typeName(of: $0)) }
                ?? .null
        },
        "TO_JSON": toJSON, "TO_JSONB": toJSON,
        "JSON_BUILD_ARRAY": building, "JSONB_BUILD_ARRAY": building,
        "?": ofDocument(2...2, gives: .boolean) { document, values, _ throws(Failure) in
            .boolean(document.has(try values[1].text()))
        },
        "?|": havingKeys(all: false), "?&": havingKeys(all: true),
        "@>": ofDocument(2...2, gives: .boolean) { document, values, work throws(Failure) in
            let part = Document(values[1], isTyped: document.isTyped).value
            // Only at the top does an array contain a bare value.
            if case .array(let elements) = document.value, part.family < SQLValue.array([]).family {
                return .boolean(elements.contains(part))
            }
            return .boolean(try document.contains(part, in: document.value, work))
        },
        "a comparison of JSON": ofDocument(3...3, gives: .boolean) {
            document, values, work throws(Failure) in
            let other = Document(values[1], isTyped: document.isTyped)
            let comparison = Expression.Comparison(rawValue: try values[2].text()) ?? .equal
            guard comparison == .equal || comparison == .unequal else {
                if document.value.isNull || other.value.isNull { return false }
                return .boolean(comparison.holds(for: try document.value.compare(other.value)))
            }
            // A declared string can be JSON text, or a string that only looks like it.
            var isEqual = document.value == other.value || values[0] == other.value
            // A declared struct has other names, and nulls for what is missing.
            if case .object = document.value, document.isDeclared,
                document.value.partCount == other.value.partCount
            {
                isEqual = try document.contains(other.value, in: document.value, work)
            }
            return .boolean(isEqual == (comparison == .equal))
        },
    ]

    /// A value as JSON.
    private struct Document {
        let value: SQLValue
        let isTyped: Bool
        /// Whether it may have declared structs, whose names are in upper case and whose missing members are null.
        let isDeclared: Bool

        /// On a topic, a string that is not an array or an object is a JSON string already.
        init(_ given: SQLValue, isTyped: Bool) {
            self.isTyped = isTyped
            isDeclared = isTyped && given.string == nil
            let first = given.string?.utf8.first { $0 > 0x20 }
            guard let text = given.string, isTyped || first == 0x5b || first == 0x7b,
                let parsed = try? JSONValue(parsing: text, limits: JSONLimits())
            else {
                value = given
                return
            }
            value = SQLValue(parsed)
        }

        static func typeName(of value: SQLValue) -> String {
            switch value {
            case .null: "null"
            case .boolean: "boolean"
            case .integer, .double, .decimal: "number"
            case .array: "array"
            case .object where Interval(value) == nil: "object"
            default: "string"
            }
        }

        func member(_ name: String, of members: [SQLMember]) -> SQLValue? {
            let exact = members.last { $0.name.exact == name.exact }
            guard isDeclared else { return exact?.value }
            let upper = name.uppercased().exact
            let found = exact ?? members.last { $0.name.exact == upper }
            return found.flatMap { $0.value.isNull ? nil : $0.value }
        }

        /// nil if none of the keys names a part.
        func part(at keys: ArraySlice<SQLValue>) -> SQLValue? {
            for key in keys {
                switch (value, key) {
                case (.object(let members), .string(let name)): return member(name, of: members)
                case (.array(let elements), .integer(let index)):
                    let place = index < 0 ? elements.count + Int(index) : Int(index)
                    return elements.indices.contains(place) ? elements[place] : nil
                default: continue
                }
            }
            return nil
        }

        func has(_ key: String) -> Bool {
            switch value {
            case .object(let members): member(key, of: members) != nil
            case .array(let elements): elements.contains(.string(key))
            default: value == .string(key)
            }
        }

        func contains(_ part: SQLValue, in whole: SQLValue, _ work: WorkBudget) throws(Failure)
            -> Bool
        {
            try work.take(steps: 32 + (part.string?.utf8.count ?? 0))
            switch (whole, part) {
            case (.object(let members), .object(let wanted)):
                for entry in wanted {
                    try work.take(steps: (members.count + 1) * (16 + entry.name.utf8.count))
                    guard let found = member(entry.name, of: members) ?? (isDeclared ? .null : nil),
                        try contains(entry.value, in: found, work)
                    else { return false }
                }
                return true
            case (.array(let elements), .array(let wanted)):
                search: for entry in wanted {
                    for element in elements where try contains(entry, in: element, work) {
                        continue search
                    }
                    return false
                }
                return true
            default: return whole == part
            }
        }
    }

    /// The arguments keep their declared types, and the body gets the first as JSON.
    private static func ofDocument(
        _ arity: ClosedRange<Int>, gives result: SQLType,
        _ body: @escaping @Sendable (Document, [SQLValue], WorkBudget) throws(Failure) -> SQLValue
    ) -> Function {
        let signature = Signature { types in (types.map { $0 ?? .string }, result) }
        let function = Function(arity, signature) { _, surroundings in
            { [work = surroundings.work, isTyped = surroundings.isTyped] values throws(Failure) in
                try body(Document(values[0], isTyped: isTyped), values, work)
            }
        }
        return function.whenTyped { values, _, usual throws(Failure) in try usual(values) }
    }

    /// On declared columns, JSON is its text.
    private static let jsonLiteral = Function(1...1, .of(.string, gives: .string)) { literals, _ in
        { [value = Document(literals[0] ?? .null, isTyped: true).value] _ in value }
    }.whenTyped { values, _, _ in values[0] }

    private static let jsonLength = ofDocument(1...1, gives: .int) {
        document, _, _ throws(Failure) in .integer(Int64(try document.value.elements().count))
    }

    private static let jsonType = ofDocument(1...1, gives: .string) { document, _, _ in
        .string(Document.typeName(of: document.value))
    }

    private static let toJSON = Function(1...1, .alike) { $0[0] }

    private static let building = Function(
        0...Int.max,
        Signature { types throws(Failure) in
            let type = try Signature.common(types)
            return ([type], .array(type))
        }, takesNulls: true
    ) { .array($0) }

    private static func havingKeys(all: Bool) -> Function {
        ofDocument(2...2, gives: .boolean) { document, values, work throws(Failure) in
            let weight = document.value.weight
            for key in try values[1].elements() where !key.isNull {
                try work.take(steps: weight)
                if document.has(try key.text()) != all { return .boolean(!all) }
            }
            return .boolean(all)
        }
    }
}

extension SQLValue {
    /// How many values it has at any depth, without members that are null.
    fileprivate var partCount: Int {
        switch self {
        case .array(let elements): elements.reduce(1) { $0 + $1.partCount }
        case .object(let members): members.reduce(1) { $0 + $1.value.partCount }
        default: isNull ? 0 : 1
        }
    }
}
