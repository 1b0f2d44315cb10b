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

    /// - Parameter topics: is asked about each stored source. The catalog has the names of declared ones.
    init(
        _ written: Select, in catalog: SQLCatalog, _ surroundings: Surroundings,
        topics: @escaping (Select.Source) -> SourceFacts = { _ in SourceFacts() }
    ) throws(SQLError) {
        let select = try catalog.resolving(
            written, in: surroundings.rules.isStrict ? .postgres : .ksqlDB, topics: topics)
        let bound = try BoundStatement(select, in: catalog, surroundings.rules)
        let queries = select.allSubqueries
        let mentions = ([select] + queries.map(\.select)).flatMap(\.mentionedSubqueries)
        var surroundings = surroundings
        var parts: [Part] = []
        func plan(_ select: Select, _ binder: Binder?) throws(SQLError) -> Plan {
            try select.requireNoJob()
            var plan =
                if let binder { try binder.plan(surroundings) } else {
                    try Planner.plan(
                        select.namingColumns(of: parts).onTopics(surroundings.rules), surroundings)
                }
            try plan.renameColumns(select.columnNames)
            try plan.requireEqualWidths(of: parts)
            try plan.requireColumns(of: parts, isDeclared: binder != nil)
            return plan
        }
        for query in queries {
            let uses = mentions.filter { $0.query == query }.map(\.use)
            var inner = try plan(query.select, bound?.subqueries[query])
            try inner.becomeSubquery(for: uses[0])
            let isStreamed = uses == [nil] && !query.isCorrelated
            let result = isStreamed ? nil : SubqueryResult(for: uses[0], surroundings.rules)
            surroundings.subqueries[query] = result
            parts.append(Part(query: query, plan: inner, result: result))
        }
        main = try plan(select, bound?.main)
        // A subquery with * reads only the members that the one query around it wants. Outer ones come first.
        for index in parts.indices.reversed() where bound == nil && parts[index].result == nil {
            let query = parts[index].query
            let readers = ([main] + parts.map(\.plan)).flatMap(\.sources)
            guard let reader = readers.first(where: { $0.written.query == query }),
                let narrow = try query.select.selecting(reader)
            else { continue }
            parts[index].plan = try plan(narrow, nil)
            try parts[index].plan.becomeSubquery(for: nil)
        }
        main.showsInnerValues = main.hasInnerValues || parts.contains(where: \.plan.hasInnerValues)
        self.parts = parts
    }

    func part(for query: Subquery?) -> Part? { parts.first { $0.query == query } }
}

extension SQLCatalog {
    /// The query with what is known of its sources, and with its correlated subqueries rewritten.
    func resolving(
        _ select: Select, in dialect: SQLDialect,
        topics: @escaping (Select.Source) -> SourceFacts = { _ in SourceFacts() }
    ) throws(SQLError) -> Select {
        let known = KnownSources(dialect) { written in
            var facts = topics(written)
            if let declared = source(written) { facts.names = declared.rowFields.map(\.name) }
            return facts
        }
        return try Correlation.resolve(select, knowing: known)
    }
}

extension Select {
    /// The same with the members that a reader wants in place of a lone `*`; nil if that could change its rows.
    fileprivate func selecting(_ reader: Plan.Source) throws(SQLError) -> Select? {
        guard items.count == 1, case .all(nil, let place) = items[0], joins.isEmpty,
            source?.isStored == true, !isDistinct, orderings.isEmpty,
            reader.written.branches.isEmpty,
            reader.fields.allSatisfy({ $0.use != .absence })
        else { return nil }
        var narrow = self
        narrow.items = []
        var taken: Set<ExactString> = []
        for field in reader.fields {
            guard case .member(let name) = field.kind, Columns.isMember(name), !name.mayMeanPresent,
                taken.insert(name.text).inserted
            else { return nil }
            let column = try Expression(.column(qualifier: nil, name: name), at: place)
            narrow.items.append(.expression(column, alias: nil))
        }
        if narrow.items.isEmpty {
            narrow.items = [.expression(Expression(literal: true, at: place), alias: nil)]
        }
        return narrow
    }

    /// The same with names in place of a lone `*`, if it stands for the known columns of a function or a subquery.
    fileprivate func namingColumns(of parts: [StatementPlan.Part]) throws(SQLError) -> Select {
        let shown = sources.filter { !$0.isHidden }
        guard items.count == 1, case .all(nil, let place) = items[0], shown.count == 1 else {
            return self
        }
        let plan = parts.first { $0.query == shown[0].query }?.plan
        let known = plan?.hasFixedColumns == true ? plan?.columnNames : nil
        guard let names = shown[0].function?.columns.map(\.text.text) ?? known else { return self }
        let qualifier = Name(shown[0].name, isQuoted: true)
        var select = self
        select.items = try names.map { text throws(SQLError) in
            let name = Name(text, isQuoted: true)
            return .expression(
                try Expression(.column(qualifier: qualifier, name: name), at: place), alias: nil)
        }
        return select
    }
}

extension Plan {
    /// Whether it has no `*` of a topic.
    var hasFixedColumns: Bool { columnNames.count == outputs.count }

    fileprivate mutating func renameColumns(_ names: [Name]) throws(SQLError) {
        for (index, name) in names.enumerated() {
            guard index < outputs.count, case .column(_, let clause) = outputs[index] else {
                throw .tooManyNames(at: place)
            }
            outputs[index] = .column(name.text.text, clause)
        }
        guard !names.isEmpty, columnNames.exactSet.count < columnNames.count else { return }
        throw SQLError("two columns of this query have the same name; rename one", at: place)
    }

    /// Throws unless the queries of its set operation have as many columns as each other.
    fileprivate func requireEqualWidths(of parts: [StatementPlan.Part]) throws(SQLError) {
        func width(_ query: Subquery?) -> [Int]? {
            parts.first { $0.query == query }.map {
                [$0.plan.outputs.count, $0.plan.columnNames.count]
            }
        }
        guard let source = sources.first?.written else { return }
        for branch in source.branches where width(branch.query) != width(source.query) {
            throw branch.unequalWidths
        }
    }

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
