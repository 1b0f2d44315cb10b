internal import ApusPrimitives

/// What is known about a source before it is read.
struct SourceFacts {
    /// Its columns, or the members that its first records have; nil if nobody has looked.
    var names: [String]?
    /// About how many rows it has; nil if that is not known.
    var size: Int64?
}

/// Derives the facts of subqueries from those of the stored sources that they read.
struct KnownSources {
    private let ofStored: (Select.Source) -> SourceFacts
    /// A query of WITH can be mentioned at each level of another.
    private var known: [Subquery: SourceFacts] = [:]

    private let dialect: SQLDialect

    init(_ dialect: SQLDialect, ofStored: @escaping (Select.Source) -> SourceFacts) {
        self.dialect = dialect
        self.ofStored = ofStored
    }

    /// For `Select.repeatedNames` of a subquery. In PostgreSQL's dialect its columns keep their names where they can.
    mutating func repeatedNames(in select: Select) -> Set<ExactString>? {
        guard dialect == .postgres else { return nil }
        var seen: Set<ExactString> = []
        var repeated: Set<ExactString> = []
        for source in select.sources where !source.isHidden && select.hasStar(for: source) {
            for name in facts(of: source).names ?? [] where !seen.insert(name.exact).inserted {
                let isShared = select.joins.contains {
                    $0.sharedColumns.contains { $0.resembles(name) }
                }
                if !isShared { repeated.insert(name.exact) }
            }
        }
        return repeated
    }

    mutating func facts(of source: Select.Source) -> SourceFacts {
        if let function = source.function {
            return SourceFacts(names: function.columns.map(\.text.text))
        }
        guard let query = source.query else { return ofStored(source) }
        var whole = facts(of: query)
        for branch in source.branches where branch.operation == .union {
            let other = facts(of: branch.query)
            whole.size = whole.size.flatMap { size in other.size.map { size + $0 } }
        }
        return whole
    }

    private mutating func facts(of query: Subquery) -> SourceFacts {
        if let facts = known[query] { return facts }
        let select = query.select
        let shown = select.sources.filter { !$0.isHidden }
        let inner = shown.map { self.facts(of: $0) }
        let repeated = repeatedNames(in: select)
        var names: [String]? = []
        for item in select.items {
            switch item {
            case .expression(let value, let alias):
                names?.append(alias?.text.text ?? value.ownName ?? "")
            case .all(let qualifier, _):
                for (source, facts) in zip(shown, inner)
                where qualifier?.resembles(source.name) ?? true {
                    let prefix = shown.count > 1 ? source.name + "_" : ""
                    if facts.names == nil { names = nil }
                    // Each level of joins could otherwise multiply the names.
                    if names?.count ?? 0 > 2000 { break }
                    names? += (facts.names ?? []).map {
                        repeated?.contains($0.exact) ?? true ? prefix + $0 : $0
                    }
                }
            }
        }
        // These are its own too, although naming one is an error.
        names? += (repeated ?? []).map(\.text)
        let given = select.columnNames.map(\.text.text)
        let isOneRow = select.isGrouped && select.groups.isEmpty && select.window == nil
        let size = isOneRow ? 1 : inner.compactMap(\.size).max()
        let facts = SourceFacts(
            names: names.map { given + $0.dropFirst(given.count) },
            size: size.map { min($0, Int64(select.limit ?? .max), 1 << 50) })
        known[query] = facts
        return facts
    }
}

extension Expression {
    /// The name that its column in a result has without an alias; nil if it has none of its own.
    var ownName: String? {
        switch kind {
        case .column(_, let name), .member(let name): name.text.text
        default: nil
        }
    }
}

extension Select {
    fileprivate func hasStar(for source: Source) -> Bool {
        items.contains { item in
            guard case .all(let qualifier, _) = item else { return false }
            return qualifier?.resembles(source.name) ?? true
        }
    }

    /// Throws if the `*` of this subquery has several columns of the name, and no other item has it.
    func requireUnrepeated(_ name: Name, at place: TextPlace) throws(SQLError) {
        guard Columns.isMember(name),
            repeatedNames?.contains(where: { name.resembles($0.text) }) == true
        else { return }
        for case .expression(let value, let alias) in items
        where name.resembles(alias?.text.text ?? value.ownName ?? "") {
            return
        }
        let choices = sources.filter { $0.isKnownToHave(name) }.map { "\($0.name)_\(name.text)" }
        throw SQLError(
            "the subquery has several columns \(name.text); write \(choices.joined(separator: " or "))",
            at: place)
    }

    /// Whether a name without a qualifier could be a column of several sources, here or in a subquery.
    var needsNames: Bool {
        let all = [self] + allSubqueries.map(\.select)
        func hasBareName(_ select: Select) -> Bool {
            let own = select.sources.map(\.name) + all.flatMap(\.sources).map(\.name)
            return select.allExpressions.contains { expression in
                let column = expression.first { node in
                    guard case .column(let qualifier, let name) = node.kind else { return false }
                    return qualifier.map { $0.index(in: own) == nil } ?? Columns.isMember(name)
                }
                return column != nil
            }
        }
        return all.contains { $0.sources.count { $0.function == nil } > 1 && hasBareName($0) }
            || all.dropFirst().contains {
                $0.sources.count > 1 && $0.sources.contains(where: $0.hasStar)
            }
            || mayCorrelate && all.dropFirst().contains(where: hasBareName)
    }

    /// Whether it has a subquery that could read the query around it, at any depth.
    var mayCorrelate: Bool {
        ([self] + allSubqueries.map(\.select)).contains { select in
            select.mentionedSubqueries.contains { $0.use != nil }
                || select.sources.contains(where: \.isLateral)
        }
    }

    /// Whether the sizes of its sources decide the order of a join, here or in a subquery.
    var needsSizes: Bool {
        ([self] + allSubqueries.map(\.select)).contains {
            $0.sources.count { $0.function == nil } > 1
        }
    }
}
