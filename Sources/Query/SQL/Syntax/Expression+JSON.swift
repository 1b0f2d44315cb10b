internal import ApusJSONText
internal import ApusPrimitives

/// PostgreSQL's literals of JSON and of arrays, and its JSON functions that are other expressions in disguise.
extension Expression {
    /// The function that reads `'…'::jsonb`.
    static let jsonLiteral = "a JSON literal"

    var isJSONText: Bool {
        literal?.string.flatMap { try? JSONValue(parsing: $0, limits: JSONLimits()) } != nil
    }

    /// What a cast to JSON gives. Any value other than a string in quotes is JSON already.
    func asJSON() throws(SQLError) -> Expression {
        guard literal?.string != nil else { return self }
        guard isJSONText else { throw SQLError("this text is not JSON", at: place) }
        return try Expression(.call(Self.jsonLiteral), [self], at: place)
    }

    /// Makes an array of a literal such as `'{a,"b c"}'`. Any other expression stays as it is.
    ///
    /// - Parameter readsNumbers: whether the elements are numbers if they all look like numbers.
    func asArray(readsNumbers: Bool = true) throws(SQLError) -> Expression {
        guard let text = literal?.string else { return self }
        let mistake = SQLError("an array such as '{a,b}' or ARRAY['a', 'b'] is expected", at: place)
        var rest = Array(text.unicodeScalars)[...]
        guard rest.popFirst() == "{", rest.popLast() == "}" else { throw mistake }
        var values: [SQLValue] = []
        while !rest.isEmpty {
            rest = rest.drop { $0 == " " }
            let isQuoted = rest.first == "\""
            var element = rest.dropFirst(isQuoted ? 1 : 0).prefix { $0 != (isQuoted ? "\"" : ",") }
            rest = rest.dropFirst(element.count + (isQuoted ? 2 : 0)).drop { $0 == " " }
            while !isQuoted, element.last == " " { element.removeLast() }
            guard rest.popFirst() ?? "," == ",", !element.contains("\\"),
                isQuoted || !element.isEmpty && !element.contains("{")
            else { throw mistake }
            let word = String(String.UnicodeScalarView(element))
            values.append(!isQuoted && word.uppercased() == "NULL" ? .null : .string(word))
        }
        let numbers = values.compactMap { value -> SQLValue? in
            guard let word = value.string else { return value }
            return Int64(word).map(SQLValue.integer) ?? SQLDecimal(word).map(SQLValue.decimal)
        }
        if readsNumbers, numbers.count == values.count { values = numbers }
        return try Expression(.array, values.map { Expression(literal: $0, at: place) }, at: place)
    }

    /// As `asArray`, for an operator that takes a wrong type for a mismatch. So digits must say what they are.
    func asArrayOfText() throws(SQLError) -> Expression {
        let array = try asArray()
        guard literal?.string != nil, array.operands.contains(where: { $0.literal?.double != nil })
        else { return array }
        throw SQLError(
            "these may be numbers or strings; write ARRAY[1, 2] or ARRAY['1', '2']", at: place)
    }

    /// Text in quotes is an array's literal if it is cast to an array.
    func asOperand(of target: Coercion) throws(SQLError) -> Expression {
        guard case .type(.array) = target else { return self }
        return try asArray(readsNumbers: false)
    }

    /// Follows a path. A step that is a whole number in quotes is an index, or else a name.
    func part(at path: [Expression], asText: Bool) throws(SQLError) -> Expression {
        var result = self
        for (index, step) in path.enumerated() {
            var operands = [result, step]
            if let number = step.literal?.string.flatMap({ Int64($0) }) {
                operands.insert(Expression(literal: .integer(number), at: step.place), at: 1)
            }
            let name = asText && index == path.count - 1 ? "->>" : "->"
            result = try Expression(.call(name), operands, at: step.place)
        }
        return result
    }

    /// The same, unless it is a call that stands for another expression.
    func resolvingJSONCall() throws(SQLError) -> Expression {
        guard case .call(let name) = kind, let whole = operands.first else { return self }
        switch name {
        case "JSON_EXTRACT_PATH", "JSONB_EXTRACT_PATH", "JSON_EXTRACT_PATH_TEXT",
            "JSONB_EXTRACT_PATH_TEXT":
            return try whole.part(at: Array(operands.dropFirst()), asText: name.hasSuffix("TEXT"))
        case "JSON_TYPEOF" where whole.kind == .call("->") && operands.count == 1,
            "JSONB_TYPEOF" where whole.kind == .call("->") && operands.count == 1:
            // Only the whole shows whether a part is missing or is JSON's null.
            return try Expression(.call("JSON_TYPEOF of a part"), whole.operands, at: place)
        case "JSON_BUILD_OBJECT", "JSONB_BUILD_OBJECT":
            guard operands.count.isMultiple(of: 2) else {
                throw SQLError("\(name) takes a value after each key", at: place)
            }
            var starts = Array(stride(from: 0, to: operands.count, by: 2))
            func key(_ start: Int) -> String { operands[start].literal?.string ?? "" }
            guard starts.allSatisfy({ operands[$0].literal?.string != nil }) else {
                return try Expression(.map, operands, at: place)
            }
            if name.hasPrefix("JSONB") { starts.sort { key($0).precedesAsJSONKey(key($1)) } }
            return try Expression(
                .structure(starts.map { Name(key($0), isQuoted: true) }),
                starts.map { operands[$0 + 1] }, at: place)
        default: return self
        }
    }
}

extension String {
    /// JSONB keeps shorter keys first.
    func precedesAsJSONKey(_ other: String) -> Bool {
        utf8.count == other.utf8.count ? exact < other.exact : utf8.count < other.utf8.count
    }
}
