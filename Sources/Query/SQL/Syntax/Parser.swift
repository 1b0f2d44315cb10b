internal import ApusPrimitives

/// Reads statements from tokens. `Parser+Select.swift` and `Parser+Expressions.swift` have the grammar of queries, and
/// `Parser+Definitions.swift` that of the statements that write.
struct Parser {
    /// Words that are a name only in quotes.
    static let reserved: Set = [
        "ALL", "AND", "AS", "ASC", "BETWEEN", "BY", "CASE", "CROSS", "DESC", "DISTINCT", "ELSE",
        "EMIT", "END", "ESCAPE", "EXCEPT", "FALSE", "FROM", "FULL", "GROUP", "HAVING", "ILIKE",
        "IN",
        "INNER", "INTERSECT", "IS", "JOIN", "LEFT", "LIKE", "LIMIT", "NOT", "NULL", "ON", "OR",
        "ORDER", "OUTER", "OVER", "RIGHT", "SELECT", "THEN", "TRUE", "UNION", "USING", "WHEN",
        "WHERE",
        "WINDOW", "WITHIN",
    ]
    private static let otherStatements = [
        "ALTER": "use CREATE OR REPLACE", "UPDATE": "", "DELETE": "", "DEFINE": "",
        "UNDEFINE": "",
        "UNSET": "use SET", "RUN": "use apus sql --file", "PAUSE": "", "RESUME": "", "ASSERT": "",
    ]

    private let tokens: [Token]
    private var index = 0
    /// The index after the last alias without AS.
    private var bareAliasEnd: Int?
    var parameters: ArraySlice<SQLValue>
    /// How many expressions are being read.
    var depth = 0
    /// What the WITH clauses around this place have named, outermost first.
    var namedQueries: [(name: Name, query: Subquery)] = []
    /// Of the statement that is being read.
    var subqueryCount = 0
    /// The bulk of the statement's comparisons that repeat an operand.
    var repeatedBulk = 0

    /// - Parameter tokens: the last one is the end.
    init(_ tokens: [Token], parameters: [SQLValue]) {
        (self.tokens, self.parameters) = (tokens, parameters[...])
    }

    // MARK: Tokens

    var next: Token { peek(0) }

    func peek(_ ahead: Int) -> Token { tokens[min(index + ahead, tokens.count - 1)] }

    @discardableResult mutating func advance() -> Token {
        defer { index += 1 }
        return next
    }

    /// Takes these keywords or symbols, if they come next.
    mutating func take(_ keywords: String...) -> Bool {
        guard keywords.indices.allSatisfy({ peek($0).keyword == keywords[$0] }) else {
            return false
        }
        index += keywords.count
        return true
    }

    mutating func expect(_ keyword: String) throws(SQLError) {
        if !take(keyword) { throw expected(keyword, among: [keyword]) }
    }

    /// - Parameter keywords: what may have been misspelt, here or in the word before, which was taken for an alias.
    func expected(_ what: String, among keywords: [String] = []) -> SQLError {
        let suspects = (bareAliasEnd == index ? [tokens[index - 1]] : []) + [next]
        for token in suspects where token.kind == .word && !Self.reserved.contains(token.keyword) {
            guard case let hint = token.text.hint(among: keywords), !hint.isEmpty else { continue }
            return SQLError("\(token.shown) is not expected here\(hint)", at: token.place)
        }
        return SQLError("\(what) is expected before \(next.shown)", at: next.place)
    }

    var isAtName: Bool {
        next.kind == .quotedName || next.kind == .word && !Self.reserved.contains(next.keyword)
    }

    /// - Parameter mayBeReserved: where nothing but a name can follow.
    mutating func name(_ what: String = "a name", mayBeReserved: Bool = false) throws(SQLError)
        -> Name
    {
        guard isAtName || mayBeReserved && next.kind == .word else { throw expected(what) }
        let token = advance()
        return Name(token.text, isQuoted: token.kind == .quotedName)
    }

    /// An alias without AS, if one comes next.
    mutating func bareAlias() throws(SQLError) -> Name? {
        guard isAtName, next.keyword != "PARTITION" || peek(1).keyword != "BY" else { return nil }
        if next.keyword == "OFFSET", peek(1).kind == .number || peek(1).keyword == "?" {
            return nil
        }
        if next.keyword == "FETCH", ["FIRST", "NEXT"].contains(peek(1).keyword) { return nil }
        bareAliasEnd = index + 1
        return try name()
    }

    mutating func wholeNumber(_ what: String) throws(SQLError) -> Int64 {
        let number =
            next.keyword == "?"
            ? parameters.first?.integer : next.kind == .number ? Int64(next.text) : nil
        guard let number, number >= 0 else { throw expected(what) }
        if advance().keyword == "?" { parameters.removeFirst() }
        return number
    }

    mutating func list<Element>(_ element: (inout Parser) throws(SQLError) -> Element)
        throws(SQLError) -> [Element]
    {
        var elements: [Element] = []
        repeat {
            guard elements.count < 1000 else {
                throw SQLError("a clause may list at most 1000 items", at: next.place)
            }
            elements.append(try element(&self))
        } while take(",")
        return elements
    }

    // MARK: Statements

    mutating func statements(in text: [Unicode.Scalar]) throws(SQLError) -> [SQLStatement] {
        var statements: [SQLStatement] = []
        while next.kind != .end {
            if take(";") { continue }
            (subqueryCount, repeatedBulk) = (0, 0)
            let (first, kind) = (next, try statement())
            let written = text[first.range.lowerBound..<peek(-1).range.upperBound]
            var shown = String(String.UnicodeScalarView(written))
            if case .connector(let command) = kind { shown = command.maskedText ?? shown }
            statements.append(SQLStatement(kind: kind, place: first.place, text: shown))
            guard next.kind == .end || take(";") else { throw unexpectedAfterStatement() }
        }
        guard parameters.isEmpty else {
            throw SQLError("there are more parameters than question marks", at: next.place)
        }
        return statements
    }

    func unexpectedAfterStatement(orElse end: String = "a semicolon") -> SQLError {
        let clauses = [
            "FROM", "JOIN", "WINDOW", "WHERE", "GROUP", "PARTITION", "HAVING", "ORDER", "EMIT",
            "LIMIT",
        ]
        switch next.keyword {
        case "UNION", "EXCEPT", "INTERSECT":
            return .unsupported("in a streaming query, \(next.keyword)", at: next.place)
        case "CASCADE": return .unsupported(next.keyword, at: next.place)
        case let word where clauses.contains(word):
            return SQLError(
                "\(word) is out of place; the order is FROM, JOIN, WINDOW, WHERE, GROUP BY, PARTITION BY, "
                    + "HAVING, ORDER BY, EMIT CHANGES, LIMIT", at: next.place)
        default: return expected("a comma, a clause or \(end)", among: clauses)
        }
    }

    private mutating func statement() throws(SQLError) -> SQLStatement.Kind {
        let first = next
        let queryStarts = ["SELECT", "WITH", "VALUES", "("]
        let isExplained = queryStarts.contains(peek(1).keyword) && take("EXPLAIN")
        if queryStarts.contains(next.keyword) {
            var select = try query()
            select.isExplained = isExplained
            if isExplained, let place = select.emitPlace {
                throw .unsupported("EXPLAIN of a query with EMIT", at: place)
            }
            return .select(select)
        }
        if let command = try connectorCommand() { return .connector(command) }
        if take("CREATE") { return .create(try create()) }
        if take("INSERT") { return try insert() }
        if take("DROP") { return .drop(try drop()) }
        if take("TERMINATE") {
            return .terminate(take("ALL") ? nil : try placedName("the id of a query"))
        }
        if take("PRINT") { return .select(try printing(at: first.place)) }
        if take("SET") { return try setting() }
        if take("DESCRIBE") {
            if [.word, .quotedName].contains(peek(1).kind) { _ = take("EXTENDED") }
            if next.keyword == "FUNCTION", peek(1).kind == .word {
                throw .unsupported("DESCRIBE \(next.keyword)", at: first.place)
            }
            defer { _ = take("EXTENDED") }
            return .describe(try topic())
        }
        if take("EXPLAIN") {
            if ["CREATE", "INSERT"].contains(next.keyword) {
                throw .unsupported(
                    "EXPLAIN of \(next.keyword)", at: next.place, "name a query of SHOW QUERIES")
            }
            return .explain(query: try placedName("the id of a query"))
        }
        if take("SHOW") || take("LIST") {
            guard let listing = SQLStatement.Listing(rawValue: next.keyword) else {
                throw .unsupported(
                    "\(first.keyword) \(next.shown)", at: first.place,
                    "try SHOW TOPICS, STREAMS, TABLES, QUERIES, CONNECTORS or PROPERTIES")
            }
            advance()
            _ = take("EXTENDED")
            return .show(listing)
        }
        if let advice = Self.otherStatements[first.keyword] {
            throw .unsupported(first.keyword, at: first.place, advice)
        }
        throw expected(
            "a statement such as SELECT, CREATE or SHOW",
            among: [
                "SELECT", "DESCRIBE", "SHOW", "CREATE", "INSERT", "DROP", "TERMINATE", "EXPLAIN",
                "PRINT",
            ])
    }

    private mutating func setting() throws(SQLError) -> SQLStatement.Kind {
        guard next.kind == .string else { throw expected("the name of a setting in single quotes") }
        let name = advance().text
        try expect("=")
        guard next.kind != .end, next.kind != .symbol else { throw expected("a value") }
        return .set(name: name, value: advance().text)
    }

    /// PRINT is short for a query of each record's place and contents.
    private mutating func printing(at place: TextPlace) throws(SQLError) -> Select {
        func column(_ name: String) throws(SQLError) -> Expression {
            try Expression(.column(qualifier: nil, name: Name(name)), at: place)
        }
        var select = Select(place: place, source: try topic(), emitPlace: place, isPrint: true)
        select.source?.isTopic = true
        for name in ["ROWTIME", "ROWPARTITION", "ROWKEY", "ROWVALUE"] {
            select.items.append(.expression(try column(name), alias: nil))
        }
        if take("FROM", "BEGINNING") {
            select.filter = try Expression(
                .comparison(.atLeast), [column("ROWOFFSET"), Expression(literal: 0, at: place)],
                at: place)
        }
        if ["INTERVAL", "SAMPLE"].contains(next.keyword) {
            let word = advance()
            guard try wholeNumber("a number") == 1 else {
                throw .unsupported("PRINT … \(word.keyword)", at: word.place)
            }
        }
        if take("LIMIT") { select.limit = Int(try wholeNumber("a number of records")) }
        return select
    }

    /// A topic's name may have dots and hyphens without quotes.
    mutating func topic() throws(SQLError) -> Select.Source {
        let first = next
        if first.kind == .quotedName || first.kind == .string {
            return Select.Source(
                topic: Name(advance().text, isQuoted: true), place: first.place,
                isTopic: first.kind == .string)
        }
        func isPart(_ token: Token) -> Bool {
            token.kind == .word || token.kind == .number || [".", "-"].contains(token.keyword)
        }
        guard isPart(first) else { throw expected("the name of a topic") }
        var text = advance().text
        while next.isAttached, isPart(next) { text += advance().text }
        if next.followsAttachedComment {
            throw SQLError(
                "-- begins a comment; put a topic's name in backticks if it has two hyphens",
                at: first.place)
        }
        return Select.Source(topic: Name(text), place: first.place)
    }
}
