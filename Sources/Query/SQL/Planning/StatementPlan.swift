internal import ApusPrimitives

/// The plans of a SELECT and of its subqueries.
///
/// A statement reads either topics, or streams and tables. So all its queries are typed, or none is.
struct StatementPlan {
    struct Part {
        let query: Subquery
        var plan: Plan
        /// nil if its rows go straight to the one query that reads them.
        let result: SubqueryResult?
    }

    /// Each comes after those that it needs.
    var parts: [Part] = []
    var main: Plan

    init(_ select: Select, in catalog: SQLCatalog, _ surroundings: Surroundings) throws(SQLError) {
        let bound = try BoundStatement(select, in: catalog)
        let queries = select.allSubqueries
        let mentions = ([select] + queries.map(\.select)).flatMap(\.mentionedSubqueries)
        var surroundings = surroundings
        var parts: [Part] = []
        func plan(_ select: Select, _ binder: Binder?) throws(SQLError) -> Plan {
            try select.requireNoJob()
            let plan =
                if let binder { try binder.plan(surroundings) } else {
                    try Planner.plan(select.onTopics(), surroundings)
                }
            try plan.requireColumns(of: parts, isDeclared: binder != nil)
            return plan
        }
        for query in queries {
            let uses = mentions.filter { $0.query == query }.map(\.use)
            var inner = try plan(query.select, bound?.subqueries[query])
            try inner.becomeSubquery(for: uses[0])
            let result = uses == [nil] ? nil : SubqueryResult(for: uses[0])
            surroundings.subqueries[query] = result
            parts.append(Part(query: query, plan: inner, result: result))
        }
        main = try plan(select, bound?.main)
        main.showsIntervals = ([select] + queries.map(\.select)).flatMap(\.allExpressions).contains
        {
            $0.first { [.arithmetic(.subtract), .coercion(.interval)].contains($0.kind) } != nil
        }
        self.parts = parts
    }

    func part(for query: Subquery?) -> Part? { parts.first { $0.query == query } }
}

/// A SELECT on streams and tables, and its subqueries, with their names looked up.
struct BoundStatement {
    let main: Binder
    let subqueries: [Subquery: Binder]

    /// nil if it reads topics.
    init?(_ select: Select, in catalog: SQLCatalog) throws(SQLError) {
        try select.refuseCorrelation()
        let stored = select.storedSources
        guard let first = stored.lazy.compactMap(catalog.source).first else { return nil }
        if let topic = stored.first(where: { catalog.source($0) == nil }) {
            throw SQLError(
                "\(topic.topic.text) is not a stream or a table, so it cannot be read together with \(first.title); declare it, "
                    + "or write \(first.topic.enclosed(in: "'")) to read both as topics",
                at: topic.place)
        }
        let budget = TypingBudget()
        var fields: [Subquery: [SQLField]] = [:]
        func bind(_ select: Select) throws(SQLError) -> Binder {
            let sources = select.sources.compactMap { source in
                source.query.map { Self.source(source.topic, fields[$0] ?? [], like: first) }
                    ?? catalog.source(source)
            }
            if let term = select.partitioning.first, sources.isEmpty || !fields.isEmpty {
                throw .unsupported("PARTITION BY with a subquery", at: term.place)
            }
            let binder = try Binder(
                select, sources: sources, isStreaming: select.emitPlace != nil, subqueries: fields,
                budget: budget)
            if select.emitPlace != nil, select.isGrouped { try binder.requireStreamable() }
            if let term = select.partitioning.first, binder.makesTable {
                throw .unsupported("PARTITION BY on a table", at: term.place)
            }
            return binder
        }
        var subqueries: [Subquery: Binder] = [:]
        for query in select.allSubqueries {
            let binder = try bind(query.select)
            subqueries[query] = binder
            fields[query] = binder.resultFields
        }
        main = try bind(select)
        self.subqueries = subqueries
    }

    /// A stream with a subquery's columns. Nothing is decoded, so its formats do not matter.
    private static func source(_ name: Name, _ fields: [SQLField], like model: DeclaredSource)
        -> DeclaredSource
    {
        DeclaredSource(
            name: name.declared, isTable: false, topic: name.text.text,
            columns: fields.map { SQLColumn($0, .value) }, keyFormat: model.keyFormat,
            valueFormat: model.valueFormat, text: "")
    }
}

extension Plan {
    /// Whether it has no `*` of a topic.
    var hasFixedColumns: Bool { columnNames.count == outputs.count }

    fileprivate mutating func becomeSubquery(for use: Subquery.Use?) throws(SQLError) {
        // The query around it cannot tell a record without a value from one with nulls.
        dropsTombstones = sources.first?.fields.contains { $0.kind == .value } == false
        guard let use else { return }
        guard use == .existence || hasFixedColumns && outputs.count == 1 else {
            throw SQLError("this subquery must have exactly one column", at: place)
        }
        if use != .membership { limit = min(limit, use == .value ? 2 : 1) }
    }

    /// Throws if it reads a column that its subqueries are known not to have.
    fileprivate func requireColumns(of parts: [StatementPlan.Part], isDeclared: Bool)
        throws(SQLError)
    {
        let known: [[String]?] = sources.map { source in
            let plan = parts.first { $0.query == source.written.query }?.plan
            return plan?.hasFixedColumns == true ? plan?.columnNames : nil
        }
        func missing(_ name: Name, among names: [String], at place: TextPlace) -> SQLError {
            let hint = name.hint(amongColumns: names)
            return SQLError(
                "the subquery has no column \(name.text)"
                    + (hint.isEmpty
                        ? "; there are \(names.prefix(12).joined(separator: ", "))" : hint),
                at: place)
        }
        for mention in mentions where !mention.name.mayMeanPresent {
            let asked = zip(sources, known).filter { source, _ in
                source.fields.contains { mention.slots.contains($0.slot) }
            }
            guard asked.allSatisfy({ $1.map { mention.name.index(in: $0) == nil } ?? false }) else {
                continue
            }
            throw missing(mention.name, among: asked.flatMap { $1 ?? [] }, at: mention.place)
        }
        for case (let index, let names?) in known.enumerated() {
            // A declared source has slots for its place, whether or not they are read.
            let needsTime = index == 0 && grouping?.window != nil || needsTimes.contains(index)
            for field in sources[index].fields where !isDeclared || needsTime && field.kind == .time
            {
                if case .member = field.kind { continue }
                guard let name = field.kind.name, name.index(in: names) == nil else { continue }
                throw missing(name, among: names, at: sources[index].written.place)
            }
        }
    }
}
