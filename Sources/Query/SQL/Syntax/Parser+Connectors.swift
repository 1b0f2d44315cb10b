internal import ApusPrimitives

/// The statements about connectors. From the list of settings on, no error quotes a token, because a misplaced quote
/// makes tokens of a password.
extension Parser {
    /// Takes nothing and returns nil if another statement comes next.
    mutating func connectorCommand() throws(SQLError) -> ConnectorCommand? {
        for direction in [ConnectorCommand.Direction.source, .sink] {
            let word = direction.rawValue.uppercased()
            if take("CREATE", word, "CONNECTOR") { return try createConnector(direction) }
            if take("SHOW", word, "CONNECTORS") || take("LIST", word, "CONNECTORS") {
                return .list(direction)
            }
        }
        if take("SHOW", "CONNECTORS") || take("LIST", "CONNECTORS") { return .list(nil) }
        if take("SHOW", "CONNECTOR", "PLUGINS") || take("LIST", "CONNECTOR", "PLUGINS") {
            return .plugins
        }
        if take("DROP", "CONNECTOR") {
            let mayBeMissing = take("IF", "EXISTS")
            return .drop(try connectorName(), mayBeMissing: mayBeMissing)
        }
        // Without a name after it, CONNECTOR is itself the name of a stream, a table or a topic.
        let isNamed =
            [.word, .quotedName, .string].contains(peek(2).kind) && peek(2).keyword != "EXTENDED"
        return isNamed && take("DESCRIBE", "CONNECTOR") ? .describe(try connectorName()) : nil
    }

    private mutating func connectorName() throws(SQLError) -> String {
        let what = "the name of a connector, bare or in backticks,"
        guard isAtName, !next.text.isEmpty else { throw missing(what) }
        return try placedName(what).name.declared
    }

    private mutating func createConnector(_ direction: ConnectorCommand.Direction) throws(SQLError)
        -> ConnectorCommand
    {
        let mayExist = take("IF", "NOT", "EXISTS")
        let name = try connectorName()
        guard take("WITH", "(") else { throw missing("WITH and a list of settings in parentheses") }
        var names: Set<ExactString> = []
        let pairs = try list { parser throws(SQLError) in
            let place = parser.next.place
            let pair = try parser.connectorSetting()
            guard names.insert(pair.name.exact).inserted else {
                throw SQLError("this setting is given twice", at: place)
            }
            return pair
        }
        guard take(")") else {
            throw missing("a comma or )", "; within a string, write a quote twice")
        }
        guard next.kind == .end || next.keyword == ";" else { throw missing("a semicolon") }
        return .create(name, direction, ConnectorCommand.Settings(pairs: pairs), mayExist: mayExist)
    }

    private mutating func connectorSetting() throws(SQLError) -> (name: String, value: String) {
        guard [.word, .string, .quotedName].contains(next.kind) else {
            throw missing("the name of a setting")
        }
        let key = advance()
        let name = Name(key.text, isQuoted: key.kind != .word).declared
        guard take("=") else {
            throw missing("=", key.kind == .word ? "; put the name of a setting in quotes" : "")
        }
        if next.kind == .string { return (name, advance().text) }
        if ["TRUE", "FALSE"].contains(next.keyword) {
            return (name, advance().keyword.lowercased())
        }
        let sign = take("-") ? "-" : ""
        guard next.kind == .number else {
            throw missing("a string in single quotes, a number, TRUE or FALSE")
        }
        return (name, sign + advance().text)
    }

    private func missing(_ what: String, _ advice: String = "") -> SQLError {
        SQLError("\(what) is expected here\(advice)", at: next.place)
    }
}
