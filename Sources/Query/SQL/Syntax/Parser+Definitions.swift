internal import ApusPrimitives

/// The statements that write. Each function begins after the statement's first word.
extension Parser {
    mutating func placedName(_ what: String = "a name") throws(SQLError) -> PlacedName {
        let place = next.place
        let name = try name(what)
        if next.isAttached, ["-", "."].contains(next.keyword) {
            throw SQLError("put a name with \(next.keyword) in backticks", at: place)
        }
        return PlacedName(name: name, place: place)
    }

    /// Returns whether it is TABLE.
    private mutating func streamOrTable(after verb: String) throws(SQLError) -> Bool {
        if take("TABLE") { return true }
        if take("STREAM") { return false }
        if ["CONNECTOR", "SINK"].contains(next.keyword) {
            let forms =
                verb == "DROP"
                ? "DROP CONNECTOR"
                : "CREATE SOURCE CONNECTOR or CREATE SINK CONNECTOR, without OR REPLACE"
            throw SQLError("for a connector, write \(forms)", at: next.place)
        }
        if ["TYPE", "VIEW", "INDEX"].contains(next.keyword) {
            throw .unsupported("\(verb) \(next.keyword)", at: next.place)
        }
        throw expected("STREAM or TABLE", among: ["STREAM", "TABLE"])
    }

    mutating func create() throws(SQLError) -> Create {
        let (mayReplace, isReadOnly) = (take("OR", "REPLACE"), take("SOURCE"))
        let (isTable, mayExist) = (try streamOrTable(after: "CREATE"), take("IF", "NOT", "EXISTS"))
        var create = Create(
            name: try placedName(), isTable: isTable, isReadOnly: isReadOnly,
            mayReplace: mayReplace,
            mayExist: mayExist)
        if take("(") {
            create.columns = try list { parser throws(SQLError) in
                try parser.column(ofTable: isTable)
            }
            try expect(")")
        }
        create.properties = try properties(Properties.Key.allCases.filter { $0 != .queryID })
        guard next.keyword == "AS" else { return create }
        guard create.columns.isEmpty, !isReadOnly else {
            throw SQLError(
                "AS SELECT goes with neither SOURCE nor a list of columns", at: next.place)
        }
        advance()
        create.query = try persistentSelect()
        return create
    }

    /// Only its text is stored, so it can have no parameters.
    private mutating func persistentSelect() throws(SQLError) -> Select {
        guard next.keyword == "SELECT" else {
            throw expected("SELECT", among: ["SELECT", "VALUES"])
        }
        let count = parameters.count
        let select = try select()
        guard parameters.count == count else {
            throw .unsupported("a parameter in a persistent query", at: select.place)
        }
        return select
    }

    private mutating func column(ofTable isTable: Bool) throws(SQLError) -> SQLColumn {
        let field = SQLField(
            try name("the name of a column", mayBeReserved: true).declared, try type())
        let place = next.place
        if isTable ? take("PRIMARY", "KEY") : take("KEY") { return SQLColumn(field, .key) }
        if take("KEY") || take("PRIMARY") {
            throw SQLError("a stream has a KEY, and a table has a PRIMARY KEY", at: place)
        }
        var header: String?
        if take("HEADER", "(") {
            guard next.kind == .string else { throw expected("the header's name in quotes") }
            header = advance().text
            try expect(")")
        } else if !take("HEADERS") {
            return SQLColumn(field, .value)
        }
        let wanted = header == nil ? SQLColumn.headersType : .bytes
        guard field.type == wanted else {
            throw SQLError("this column must have the type \(wanted)", at: place)
        }
        return SQLColumn(field, .header(header))
    }

    private mutating func properties(_ known: [Properties.Key]) throws(SQLError) -> Properties {
        var properties = Properties()
        guard take("WITH") else { return properties }
        try expect("(")
        repeat {
            guard [.word, .string, .quotedName].contains(next.kind) else {
                throw expected("a property")
            }
            let name = advance()
            guard let key = known.first(where: { $0.rawValue == name.text.uppercased() }) else {
                throw SQLError(
                    "the property \(name.shown) is not supported\(name.text.hint(among: known.map(\.rawValue)))",
                    at: name.place, .unsupported)
            }
            guard properties[key] == nil else {
                throw SQLError("\(key.rawValue) is given twice", at: name.place)
            }
            try expect("=")
            let (place, sign) = (next.place, take("-") ? "-" : "")
            guard
                [.string, .number].contains(next.kind) || ["TRUE", "FALSE"].contains(next.keyword)
            else {
                throw expected("a number, or a string in single quotes,")
            }
            properties[key] = (sign + advance().text, place)
        } while take(",")
        try expect(")")
        if let (text, place) = properties[.wrapsSingleValue], text.lowercased() != "true" {
            throw .unsupported("an unwrapped value", at: place)
        }
        return properties
    }

    mutating func insert() throws(SQLError) -> SQLStatement.Kind {
        try expect("INTO")
        let target = try placedName()
        var columns: [PlacedName]?
        if take("(") {
            columns = try list { parser throws(SQLError) in
                let place = parser.next.place
                return PlacedName(name: try parser.name(mayBeReserved: true), place: place)
            }
            try expect(")")
        } else if next.keyword != "VALUES" {
            let properties = try properties([.queryID])
            return .insert(into: target, try persistentSelect(), properties)
        }
        try expect("VALUES")
        let rows = try list { parser throws(SQLError) in
            try parser.expect("(")
            let values = try parser.list { parser throws(SQLError) in try parser.expression() }
            try parser.expect(")")
            return values
        }
        return .insertValues(into: target, columns: columns, rows: rows)
    }

    mutating func drop() throws(SQLError) -> Drop {
        let (isTable, mayBeMissing) = (try streamOrTable(after: "DROP"), take("IF", "EXISTS"))
        return Drop(
            name: try placedName(), isTable: isTable, mayBeMissing: mayBeMissing,
            deletesTopic: take("DELETE", "TOPIC"))
    }
}
