internal import ApusPrimitives

/// A statement that has been parsed.
package struct SQLStatement: Sendable {
    package enum Listing: String, Sendable {
        case topics = "TOPICS"
        case streams = "STREAMS"
        case tables = "TABLES"
        case queries = "QUERIES"
        case properties = "PROPERTIES"
    }

    enum Kind {
        case select(Select)
        case show(Listing)
        case describe(Select.Source)
        case explain(query: PlacedName)
        case set(name: String, value: String)
        case create(Create)
        case insert(into: PlacedName, Select, Properties)
        case insertValues(into: PlacedName, columns: [PlacedName]?, rows: [[Expression]])
        case drop(Drop)
        /// nil for all queries.
        case terminate(PlacedName?)
        case connector(ConnectorCommand)
    }

    let kind: Kind
    let place: TextPlace
    /// As it was written, without its semicolon. That of CREATE CONNECTOR has masks in place of its values.
    package let text: String

    /// Parses statements that are separated by semicolons.
    ///
    /// - Parameter parameters: the values of the `?` in the text, in their order.
    package static func parse(_ text: String, parameters: [SQLValue] = []) throws(SQLError)
        -> [SQLStatement]
    {
        let tokens: [Token]
        do throws(SQLError) { tokens = try Lexer.tokens(of: text) } catch {
            // The character that the error names may be part of a password.
            guard error.message.hasSuffix("is not expected here"), mayHoldSecrets(text) else {
                throw error
            }
            throw SQLError(
                "this character is not expected here; within a string, write a quote twice",
                at: TextPlace(line: error.line, column: error.column))
        }
        var parser = Parser(tokens, parameters: parameters)
        do throws(SQLError) { return try parser.statements(in: Array(text.unicodeScalars)) } catch {
            throw withoutSecrets(error, among: tokens)
        }
    }

    /// Whether a prompt should ask for another line, because a statement, a quote or a comment is unfinished.
    package static func isUnfinished(_ text: String) -> Bool {
        do throws(SQLError) {
            return try Lexer.tokens(of: text).dropLast().last.map { $0.keyword != ";" } ?? false
        } catch {
            return error.message.hasPrefix("this ")
        }
    }

    /// Whether it goes on until it is stopped.
    package var follows: Bool {
        if case .select(let select) = kind { select.emitPlace != nil } else { false }
    }

    /// Whether it changes the catalog, a topic or a connector.
    package var writes: Bool {
        switch kind {
        case .create, .insert, .insertValues, .drop, .terminate: true
        case .select, .show, .describe, .explain, .set: false
        case .connector(let command): command.writes
        }
    }

    /// Whether it changes the catalog or a topic.
    package var writesLog: Bool { writes && connectorCommand == nil }

    /// nil unless it is about connectors.
    package var connectorCommand: ConnectorCommand? {
        if case .connector(let command) = kind { command } else { nil }
    }

    /// Whether its meaning depends on what is declared.
    package var readsCatalog: Bool {
        switch kind {
        case .select(let select): select.isPrint || select.storedSources.contains { !$0.isTopic }
        case .describe(let source): !source.isTopic
        case .set, .show(.topics), .show(.properties), .connector: false
        default: true
        }
    }

    /// Whether its names mean topics if nothing is declared.
    package var mayNameTopics: Bool {
        switch kind {
        case .select, .describe: true
        default: false
        }
    }

    /// What a SHOW lists; nil for any other statement.
    package var listing: Listing? {
        if case .show(let listing) = kind { listing } else { nil }
    }

    /// Whether it is a SHOW or a DESCRIBE with the word EXTENDED.
    package var isExtended: Bool {
        switch kind {
        case .show, .describe:
            let words = Self.words(of: text).dropFirst().dropLast()
            return words.count > 1 && [words.first, words.last].contains("EXTENDED")
        default: return false
        }
    }

    var persistentSelect: Select? {
        switch kind {
        case .create(let create): create.query
        case .insert(_, let select, _): select
        default: nil
        }
    }

    /// An error at its start.
    package func error(_ message: String, _ kind: SQLError.Kind = .invalidStatement) -> SQLError {
        SQLError(message, at: place, kind)
    }

    /// Whether the other text defines the same, apart from spaces, comments, case and the words about an existing name.
    func repeats(_ other: String) -> Bool { Self.words(of: text) == Self.words(of: other) }

    private static func words(of text: String) -> [ExactString] {
        var words = ((try? Lexer.tokens(of: text)) ?? []).map {
            ($0.keyword.isEmpty ? "\($0.kind) \($0.text)" : $0.keyword).exact
        }
        for phrase in [["OR", "REPLACE"], ["IF", "NOT", "EXISTS"]] {
            let start = (1...3).first { words.dropFirst($0).starts(with: phrase.map(\.exact)) }
            if let start { words.removeSubrange(start..<start + phrase.count) }
        }
        return words
    }
}
