/// PostgreSQL's functions and operators of arrays.
extension Function {
    static let arrays: [String: Function] = [
        "ANY or ALL": quantifying,
        "&&": Function(2...2, ofArrays { _ in .boolean }) { values throws(Failure) in
            let others = Set(try values[1].elements())
            return .boolean(try values[0].elements().contains { !$0.isNull && others.contains($0) })
        },
        "ARRAY_CAT": Function(2...2, ofArrays { $0 }, takesNulls: true) { values throws(Failure) in
            if values[0].isNull || values[1].isNull { return values[values[0].isNull ? 1 : 0] }
            return .array(try values[0].elements() + values[1].elements())
        },
        "ARRAY_APPEND": Function(2...2, withElement { .array($0) }, takesNulls: true) {
            values throws(Failure) in
            .array((values[0].isNull ? [] : try values[0].elements()) + [values[1]])
        },
        "ARRAY_REMOVE": Function(2...2, withElement { .array($0) }, takesNulls: true) {
            values throws(Failure) in
            values[0].isNull ? .null : .array(try values[0].elements().filter { $0 != values[1] })
        },
        "ARRAY_POSITION": Function(2...2, withElement { _ in .int }, takesNulls: true) {
            values throws(Failure) in
            let index = values[0].isNull ? nil : try values[0].elements().firstIndex(of: values[1])
            return index.map { .integer(Int64($0 + 1)) } ?? .null
        },
        // With a dimension, an empty array has no length.
        "ARRAY_LENGTH": Function(1...2, .ofArray { ([.array($0), .int], .int) }) {
            values throws(Failure) in
            let count = try values[0].elements().count
            guard values.count == 1 || values[1] == 1 else {
                throw .expected("the dimension 1", values[1])
            }
            return values.count == 2 && count == 0 ? .null : .integer(Int64(count))
        },
    ]

    private static func ofArrays(_ result: @escaping @Sendable (SQLType) -> SQLType) -> Signature {
        Signature { types throws(Failure) in
            let type = SQLType.array(try Signature.element(of: Signature.common(types)))
            return ([type], result(type))
        }
    }

    private static func withElement(_ result: @escaping @Sendable (SQLType) -> SQLType) -> Signature
    {
        Signature { types throws(Failure) in
            let element = try Signature.common([Signature.element(of: types[0]), types[1]])
            return ([.array(element), element], result(element))
        }
    }

    /// The arguments are the value, the array, the operator, whether all elements must satisfy it, and whether a
    /// null array is the empty result of a subquery. It gives null if a null leaves the answer open.
    private static var quantifying: Function {
        let signature = Signature { types throws(Failure) in
            let element = try Signature.common([types[0], Signature.element(of: types[1])])
            return ([element, .array(element), .string, .boolean], .boolean)
        }
        var function = Function(5...5, signature) { literals, surroundings in
            let sign = literals[2]?.string ?? ""
            let comparison = Expression.Comparison(rawValue: sign)
            let (work, rules) = (surroundings.work, surroundings.rules)
            func holds(_ value: SQLValue, _ element: SQLValue) throws(Failure) -> Bool {
                if let comparison { return try rules.holds(value, comparison, element) == true }
                try work.take(steps: 32 * value.weight)
                try work.search(value, for: element)
                let texts = try [value.text(), element.text()].map {
                    sign == "ILIKE" ? $0.lowercased() : $0
                }
                return try LikePattern(texts[1], escape: "\\").matches(texts[0])
            }
            return { values throws(Failure) in
                if values[1].isNull { return values[4] == true ? values[3] : .null }
                let needsAll = values[3] == true
                var result = values[3]
                for element in try values[1].elements() {
                    if values[0].isNull || element.isNull {
                        result = .null
                    } else if try holds(values[0], element) != needsAll {
                        return .boolean(!needsAll)
                    }
                }
                return result
            }
        }
        function.takesNulls = true
        return function
    }
}
