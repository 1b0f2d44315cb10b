internal import ApusPrimitives

/// A SELECT on streams and tables, and its subqueries, with their names looked up.
struct BoundStatement {
    let main: Binder
    let subqueries: [Subquery: Binder]

    /// nil if it reads topics.
    init?(_ select: Select, in catalog: SQLCatalog, _ rules: Rules) throws(SQLError) {
        let stored = select.storedSources
        guard let first = stored.lazy.compactMap(catalog.source).first else { return nil }
        if let topic = stored.first(where: { catalog.source($0) == nil }) {
            throw SQLError(
                "\(topic.topic.text) is not a stream or a table, so it cannot be read together with \(first.title); declare it, "
                    + "or write \(first.topic.enclosed(in: "'")) to read both as topics",
                at: topic.place)
        }
        let queries = BoundQueries(catalog, model: first, rules)
        for query in select.allSubqueries where !query.isCorrelated {
            _ = try queries.bind(query, outer: [])
        }
        main = try queries.bind(select, outer: [])
        subqueries = queries.binders
    }
}

/// Binds the queries of one statement. A correlated subquery is bound where it is mentioned, because it needs the
/// types of the columns around it.
final class BoundQueries {
    private let catalog: SQLCatalog
    /// It lends its formats to the sources that are not stored.
    private let model: DeclaredSource
    private let rules: Rules
    private let budget = TypingBudget()
    private var fields: [Subquery: [SQLField]] = [:]
    private(set) var binders: [Subquery: Binder] = [:]

    init(_ catalog: SQLCatalog, model: DeclaredSource, _ rules: Rules) {
        self.rules = rules
        self.catalog = catalog
        self.model = model
    }

    /// Returns its columns.
    func bind(_ query: Subquery, outer: [SQLType?]) throws(SQLError) -> [SQLField] {
        if let known = fields[query] { return known }
        let binder = try bind(query.select, outer: outer)
        let own = binder.resultFields
        let names = query.select.columnNames
        guard names.count <= own.count else { throw .tooManyNames(at: query.select.place) }
        let renamed = zip(names, own).map { SQLField($0.declared, $1.type) }
        binders[query] = binder
        fields[query] = renamed + own.dropFirst(names.count)
        return renamed + own.dropFirst(names.count)
    }

    func bind(_ written: Select, outer: [SQLType?]) throws(SQLError) -> Binder {
        try written.requireFewJoins()
        var select = written
        var sources: [DeclaredSource] = []
        for (index, var source) in written.sources.enumerated() {
            if source.isStored {
                sources += [catalog.source(source)].compactMap(\.self)
                continue
            }
            let arguments = try check(source.arguments, after: sources, of: select)
            let columns = try columns(of: &source, arguments, outer: outer)
            select.setSource(source, at: index)
            // Nothing is decoded, so the formats do not matter.
            sources.append(
                DeclaredSource(
                    name: source.topic.declared, isTable: false, topic: source.topic.text.text,
                    columns: columns.map { SQLColumn($0, .value) }, keyFormat: model.keyFormat,
                    valueFormat: model.valueFormat, text: ""))
        }
        if let term = select.partitioning.first,
            sources.isEmpty || !fields.isEmpty || !select.sources.allSatisfy(\.isStored)
                || !select.mentionedSubqueries.isEmpty
        {
            throw .unsupported("PARTITION BY with a subquery", at: term.place)
        }
        let binder = try Binder(
            select, sources: sources, rules, isStreaming: select.emitPlace != nil,
            subqueries: fields,
            budget: budget, queries: self)
        if select.emitPlace != nil, select.isGrouped { try binder.requireStreamable() }
        if let term = select.partitioning.first, binder.makesTable {
            throw .unsupported("PARTITION BY on a table", at: term.place)
        }
        return binder
    }

    /// The arguments of a source see only the sources before it.
    private func check(
        _ arguments: [Expression], after sources: [DeclaredSource], of select: Select
    )
        throws(SQLError) -> [TypedExpression]
    {
        if arguments.isEmpty { return [] }
        var before = Select(place: select.place, source: sources.isEmpty ? nil : select.source)
        before.joins = Array(select.joins.prefix(max(sources.count - 1, 0)))
        let binder = try Binder(
            before, sources: sources, rules, isStreaming: false, subqueries: fields, budget: budget,
            queries: self)
        return try arguments.map { argument throws(SQLError) in try binder.checkInRows(argument) }
    }

    private func columns(
        of source: inout Select.Source, _ checked: [TypedExpression], outer: [SQLType?]
    ) throws(SQLError) -> [SQLField] {
        var arguments = checked
        defer { source.arguments = arguments.map(\.expression) }
        if var function = source.function {
            let types =
                function.isOuterRow
                ? outer.map { $0 ?? .string } : try function.check(&arguments, at: source.place)
            source.function = function
            return zip(function.columns, types).map { SQLField($0.declared, $1) }
        }
        guard let query = source.query else { return [] }
        let own = try bind(query, outer: arguments.map(\.type))
        return source.branches.isEmpty ? own : try unify(own, of: query, with: source.branches)
    }

    /// Gives each column of a set operation one type in all its queries.
    private func unify(_ columns: [SQLField], of first: Subquery, with branches: [Select.Branch])
        throws(SQLError) -> [SQLField]
    {
        for branch in branches where fields[branch.query]?.count != columns.count {
            throw branch.unequalWidths
        }
        let all = ([first] + branches.map(\.query)).compactMap { binders[$0] }
        return try columns.indices.map { column throws(SQLError) in
            var values = all.map { $0.items[column].value }
            let type = try RowFunction.unify(
                &values, at: Array(values.indices), "a column of \(branches[0].operation.rawValue)",
                first.select.place)
            for (binder, value) in zip(all, values) { binder.items[column].value = value }
            return SQLField(columns[column].name, type)
        }
    }
}

extension SQLError {
    static func tooManyNames(at place: TextPlace) -> SQLError {
        SQLError("the query needs an item other than * for each name", at: place)
    }
}

extension Select.Branch {
    var unequalWidths: SQLError {
        SQLError(
            "the queries of \(operation.rawValue) must have the same number of columns, "
                + "and * of a topic goes only with another *", at: query.select.place)
    }
}
