internal import ApusPrimitives

/// A source that computes its rows. Its arguments are those of its `Select.Source`.
struct RowFunction {
    enum Kind: Equatable {
        case unnest, series
        case elements(asText: Bool)
        /// JSONB puts shorter keys first, and JSON keeps their order.
        case keys(areSorted: Bool)
        case entries(areSorted: Bool, asText: Bool)
        /// The arguments are the rows of VALUES, one after another.
        case values(width: Int)
    }

    struct Call {
        let kind: Kind
        /// It is in upper case.
        let name: String
        /// These are indexes of the source's arguments.
        let arguments: Range<Int>
        /// Whether its values become JSON text, as the parts of a declared string do.
        var givesJSON = false

        var width: Int {
            switch kind {
            case .values(let width): width
            case .entries: 2
            default: 1
            }
        }
    }

    /// Their rows stand side by side, and a shorter one goes on with nulls.
    var calls: [Call]
    var columns: [Name]
    var hasOrdinality = false
    /// Whether the query does not have it in FROM, so that `*` leaves it out.
    var isHidden = false
    /// The alias of a function with one column stands for that column.
    var wholeName: Name?
    /// An outer row lists here the outer columns that its subquery names without a qualifier. The query
    /// fails if one of its own sources has such a name too.
    var presumedNames: [Name] = []

    /// Whether it is the one row that a correlated subquery gets from the query around it.
    var isOuterRow: Bool { calls.isEmpty }

    func index(of name: Name) -> Int? {
        func isMeant(_ own: Name) -> Bool {
            name.resembles(own.text.text) || own.resembles(name.text.text)
        }
        return columns.firstIndex { $0.text == name.text } ?? columns.firstIndex(where: isMeant)
            ?? (wholeName.map(isMeant) == true ? 0 : nil)
    }

    /// nil unless a function of this name gives rows.
    static func kind(named name: String) -> Kind? {
        let isBinary = name.hasPrefix("JSONB_")
        switch isBinary ? "JSON" + name.dropFirst(5) : name {
        case "UNNEST", "REGEXP_SPLIT_TO_TABLE", "STRING_TO_TABLE": return .unnest
        case "GENERATE_SERIES": return .series
        case "JSON_ARRAY_ELEMENTS": return .elements(asText: false)
        case "JSON_ARRAY_ELEMENTS_TEXT": return .elements(asText: true)
        case "JSON_OBJECT_KEYS": return .keys(areSorted: isBinary)
        case "JSON_EACH": return .entries(areSorted: isBinary, asText: false)
        case "JSON_EACH_TEXT": return .entries(areSorted: isBinary, asText: true)
        default: return nil
        }
    }
}

extension SQLError {
    static func presumedWrongly(_ name: Name, in source: Select.Source) -> SQLError {
        SQLError(
            "\(name.text) was taken for a column of another source, but \(source.name) has it too; qualify it",
            at: source.place)
    }
}

extension Select.Source {
    /// Adds a call to its function. UNNEST makes one call for each of its arrays.
    mutating func addCall(_ name: String, _ kind: RowFunction.Kind, _ operands: [Expression])
        throws(SQLError)
    {
        var groups = [operands]
        switch name {
        case "REGEXP_SPLIT_TO_TABLE", "STRING_TO_TABLE":
            groups = [[try Expression(.call(name.dropLast(5) + "ARRAY"), operands, at: place)]]
        case "UNNEST" where !operands.isEmpty: groups = operands.map { [$0] }
        default:
            guard (kind == .series ? 2...3 : 1...1).contains(operands.count) else {
                let wanted = kind == .series ? "2 to 3 arguments" : "1 argument"
                throw SQLError("\(name) takes \(wanted), and has \(operands.count)", at: place)
            }
        }
        for group in groups {
            let range = arguments.count..<arguments.count + group.count
            function?.calls.append(RowFunction.Call(kind: kind, name: name, arguments: range))
            arguments += group
        }
    }
}

extension Select {
    /// Turns the functions in SELECT that give rows into a hidden source, which comes after all others.
    mutating func moveRowFunctionsToSource() throws(SQLError) {
        func rowCall(_ node: Expression) -> (name: String, kind: RowFunction.Kind)? {
            guard case .call(let name) = node.kind else { return nil }
            return RowFunction.kind(named: name).map { (name, $0) }
        }
        guard let first = allExpressions.lazy.compactMap({ $0.first { rowCall($0) != nil } }).first
        else { return }
        // PostgreSQL computes windows before these rows are made, unless the rows are grouped.
        if groups.isEmpty, allExpressions.contains(where: \.hasWindowCall) {
            throw .unsupported(
                "in SELECT, \(rowCall(first)?.name ?? "") beside OVER", at: first.place,
                "put it in FROM")
        }
        var hidden = Source(topic: Name("the rows of SELECT", isQuoted: true), place: first.place)
        hidden.function = RowFunction(calls: [], columns: [], isHidden: true)
        var moved: [(call: Expression, column: Name)] = []
        func column(for node: Expression) throws(SQLError) -> Expression? {
            guard let (name, kind) = rowCall(node) else { return nil }
            var column = moved.first { $0.call.matches(node) }?.column
            if column == nil {
                try hidden.addCall(name, kind, node.operands)
                guard hidden.function?.calls.reduce(0, { $0 + $1.width }) == moved.count + 1 else {
                    throw .unsupported(
                        "in SELECT, \(name) with several columns", at: node.place, "put it in FROM")
                }
                guard moved.count < 100 else {
                    throw SQLError("SELECT may have at most 100 functions of rows", at: node.place)
                }
                moved.append((node, Name("result \(moved.count + 1) of \(name)", isQuoted: true)))
                column = moved.last?.column
            }
            return try column.map { name throws(SQLError) in
                try Expression(.column(qualifier: hidden.topic, name: name), at: node.place)
            }
        }
        var titles: Set<String> = []
        for case (let index, .expression(let item, let alias)) in items.enumerated() {
            var title = alias
            if alias == nil, let name = rowCall(item)?.name {
                title = Name(name.lowercased() + (titles.insert(name).inserted ? "" : "_\(index)"))
            }
            items[index] = .expression(try item.replacing(column), alias: title)
        }
        for index in groups.indices { groups[index] = try groups[index].replacing(column) }
        for index in orderings.indices {
            orderings[index].expression = try orderings[index].expression.replacing(column)
        }
        for expression in allExpressions + hidden.arguments {
            guard let node = expression.first(where: { rowCall($0) != nil }) else { continue }
            throw .unsupported(
                "\(rowCall(node)?.name ?? "") in a condition or in another function of rows",
                at: node.place, "put each in FROM")
        }
        hidden.function?.columns = moved.map(\.column)
        if source == nil { source = hidden } else { joins.append(Join(crossing: hidden)) }
    }
}
