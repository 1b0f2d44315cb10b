internal import ApusPrimitives

/// Looks up the names of a query on declared sources, and checks its types.
///
/// Its result is another `Select`, in which each column is known, each item has a name and each conversion is written
/// out. `Planner` compiles that, so a query computes the same whether it ends or persists.
final class Binder {
    struct Item {
        var value: TypedExpression
        let name: String
    }

    private enum Scope { case rows, items, results }

    let written: Select
    let sources: [DeclaredSource]
    let rules: Rules
    private let aliases: [String]
    private let fields: [[SQLField]]
    private let names: [[String]]
    /// Whether it has ksqlDB's meaning, in which the 1 of `GROUP BY 1` is a constant.
    private let isStreaming: Bool
    private var generatedNames: Set<ExactString>

    var items: [Item] = []
    private(set) var groups: [TypedExpression] = []
    private(set) var partitioning: [TypedExpression] = []
    /// Of a streaming query: each join's earlier side and its own.
    private(set) var joinKeys: [(probe: TypedExpression, key: TypedExpression)] = []
    /// If neither side of the last join is a column, its key is a column of its own. No ON can name it.
    private(set) var unnamedJoinKey: Item?
    private var bound: Select
    private var hasSeenStar = false
    private let subqueries: [Subquery: [SQLField]]
    private weak var queries: BoundQueries?
    let budget: TypingBudget

    var resultFields: [SQLField] { items.map { SQLField($0.name, $0.value.type ?? .string) } }

    /// - Parameter subqueries: the columns of each.
    init(
        _ select: Select, sources: [DeclaredSource], _ rules: Rules, isStreaming: Bool,
        subqueries: [Subquery: [SQLField]] = [:], budget: TypingBudget = TypingBudget(),
        queries: BoundQueries? = nil
    ) throws(SQLError) {
        self.queries = queries
        self.rules = rules
        self.subqueries = subqueries
        self.budget = budget
        (written, bound, self.sources, self.isStreaming) = (select, select, sources, isStreaming)
        aliases = zip(select.sources, sources).map { $0.alias?.declared ?? $1.name }
        fields = sources.map(\.rowFields)
        // The rows of a subquery have no place in a topic.
        names = zip(select.sources, fields).map { source, fields in
            fields.dropLast(source.isStored ? 0 : DeclaredSource.placeFields.count).map(\.name)
        }
        generatedNames = Set(names.joined().map(\.exact))
        try bindSources()
        unnamedJoinKey = keyOfLastJoin()
        bound.filter = try select.filter.map { filter throws(SQLError) in
            try condition(filter, in: .rows)
        }
        partitioning = try select.partitioning.map { term throws(SQLError) in
            try check(term, in: .rows)
        }
        for item in select.items { try bind(item) }
        for term in select.groups { try bind(group: term) }
        bound.having = try select.having.map { having throws(SQLError) in
            try condition(having, in: .results)
        }
        for (index, term) in select.orderings.map(\.expression).enumerated()
        where term.literal == nil {
            bound.orderings[index].expression =
                if let item = item(calledBy: term) {
                    Expression(literal: .integer(Int64(item + 1)), at: term.place)
                } else {
                    try check(term, in: .results).expression.asValue
                }
        }
    }

    func plan(_ surroundings: Surroundings) throws(SQLError) -> Plan {
        bound.items = items.map {
            .expression($0.value.expression, alias: Name($0.name, isQuoted: true))
        }
        bound.groups = groups.map(\.expression.asValue)
        var plan = try Planner.plan(
            bound, declared: sources, isStreaming: isStreaming, surroundings)
        plan.needsValue = items.map(\.value.expression).map { item in
            item.columnName == nil && !partitioning.contains { $0.expression.matches(item) }
        }
        return plan
    }

    // MARK: Sources

    private func bindSources() throws(SQLError) {
        let all = zip(written.sources, zip(sources, aliases)).map { written, found in
            Select.Source(
                topic: Name(found.0.topic, isQuoted: true), place: written.place,
                isTable: found.0.isTable && !isStreaming, alias: Name(found.1, isQuoted: true),
                query: written.query, branches: written.branches, function: written.function,
                arguments: written.arguments, size: written.size)
        }
        _ = try Columns(all, declared: sources)
        bound.source = all.first
        for (index, join) in written.joins.enumerated() {
            bound.joins[index].source = all[index + 1]
            bound.joins[index].condition =
                isStreaming
                ? try equality(join.condition, of: index + 1)
                : try condition(join.condition, in: .rows)
            guard !join.sharedColumns.isEmpty else { continue }
            bound.joins[index].sharedColumns = []
            bound.joins[index].condition = try condition(sharing: join, of: index + 1)
        }
    }

    /// The equalities that USING stands for.
    private func condition(sharing join: Select.Join, of source: Int) throws(SQLError) -> Expression
    {
        let place = join.source.place
        let equalities = try join.sharedColumns.map { name throws(SQLError) in
            let earlier = places(of: name, in: 0..<source)
            guard earlier.count == 1 || isShared(name, earlier) else {
                throw SQLError(
                    "USING needs exactly one column \(name.declared) on its left", at: place)
            }
            let sides = [
                try merged(name, earlier, at: place), try qualified(name, source, at: place),
            ]
            return try Expression(.comparison(.equal), sides, at: place)
        }
        return try condition(
            equalities.count == 1 ? equalities[0] : Expression(.and, equalities, at: place),
            in: .rows)
    }

    /// Whether USING has made one column of these.
    private func isShared(_ name: Name, _ found: [(source: Int, index: Int)]) -> Bool {
        found.count > 1
            && found.dropFirst().allSatisfy { source, index in
                written.joins[source - 1].sharedColumns.contains {
                    $0.index(amongDeclared: names[source]) == index
                }
            }
    }

    /// The one column that USING has made of these.
    private func merged(_ name: Name, _ found: [(source: Int, index: Int)], at place: TextPlace)
        throws(SQLError) -> Expression
    {
        let all = try found.map { own throws(SQLError) in try qualified(name, own.source, at: place)
        }
        guard found.dropFirst().contains(where: { written.joins[$0.source - 1].isRight }) else {
            return all[0]
        }
        return try Expression(.call("COALESCE"), all, at: place)
    }

    private func qualified(_ name: Name, _ source: Int, at place: TextPlace) throws(SQLError)
        -> Expression
    {
        try Expression(
            .column(qualifier: Name(aliases[source], isQuoted: true), name: name), at: place)
    }

    private func equality(_ condition: Expression, of source: Int) throws(SQLError) -> Expression {
        guard condition.kind == .comparison(.equal) else {
            throw .unsupported(
                "a streaming join on anything but one equality", at: condition.place,
                "move the rest to WHERE")
        }
        var sides = try condition.operands.map { side throws(SQLError) in try check(side, in: .rows)
        }
        let ownColumn = sides[0].expression.first { node in
            if case .declared(source, _, _) = node.kind { return true }
            if case .column(let qualifier?, _) = node.kind {
                return qualifier.text == aliases[source].exact
            }
            return false
        }
        if ownColumn != nil { sides.reverse() }
        guard let left = sides[0].type, let right = sides[1].type, !left.hasMap,
            left == right || Set([left, right]) == [.int, .bigint]
        else {
            let types = sides.map { $0.type?.description ?? "NULL" }.joined(separator: " and ")
            throw SQLError(
                "the sides of a join need the same type, without a MAP, and are \(types); use CAST",
                at: condition.place)
        }
        joinKeys.append((sides[0], sides[1]))
        return try Expression(.comparison(.equal), sides.map(\.expression), at: condition.place)
    }

    private func keyOfLastJoin() -> Item? {
        guard let (probe, key) = joinKeys.last, probe.expression.columnName == nil,
            key.expression.columnName == nil
        else { return nil }
        let free = (0...).lazy.map { $0 == 0 ? "ROWKEY" : "ROWKEY_\($0)" }.first {
            !self.generatedNames.contains($0.exact)
        }
        return free.map { Item(value: probe, name: $0) }
    }

    // MARK: Expressions

    private func check(_ expression: Expression, in scope: Scope) throws(SQLError)
        -> TypedExpression
    {
        let typer = Typer(
            rules: rules, lookUp: { [self] node throws(SQLError) in try lookUp(node, in: scope) },
            isRecordTime: { ["ROWTIME", "WINDOWSTART", "WINDOWEND"].contains($0.columnName) },
            budget: budget, subqueries: subqueries)
        return try typer.check(expression)
    }

    func checkInRows(_ expression: Expression) throws(SQLError) -> TypedExpression {
        try check(expression, in: .rows)
    }

    /// Binds a correlated subquery. The last operands of its node are the columns that it reads here.
    private func correlated(
        _ node: Expression, _ query: Subquery, _ use: Subquery.Use, in scope: Scope
    ) throws(SQLError) -> TypedExpression {
        let operands = try node.operands.map { operand throws(SQLError) in
            try check(operand, in: scope)
        }
        let outer = operands.suffix(query.outerColumnCount)
        let fields = try queries?.bind(query, outer: outer.map(\.type)) ?? []
        let typer = Typer(
            rules: rules, lookUp: { _ in nil }, isRecordTime: { _ in false }, budget: budget,
            subqueries: [query: fields])
        let whole = try typer.subquery(node, query, use, operands.dropLast(outer.count))
        return try TypedExpression(
            node.kind, whole.expression.operands + outer.map(\.expression), whole.type,
            at: node.place)
    }

    private func condition(_ expression: Expression, in scope: Scope) throws(SQLError) -> Expression
    {
        let checked = try check(expression, in: scope)
        guard let type = checked.type, type != .boolean else { return checked.expression }
        throw SQLError(
            "a condition must be a BOOLEAN, and this has the type \(type)", at: expression.place)
    }

    private func lookUp(_ node: Expression, in scope: Scope) throws(SQLError) -> TypedExpression? {
        if case .column(let qualifier, let name) = node.kind {
            return try column(qualifier, name, node, in: scope)
        }
        if case .subquery(let query, let use) = node.kind, query.isCorrelated {
            return try correlated(node, query, use, in: scope)
        }
        if scope == .rows { return nil }
        let analytic = try analyticCall(node) { part throws(SQLError) in try check(part, in: .items)
        }
        if let analytic { return analytic }
        if let aggregate = Aggregate(of: node) { return try call(aggregate, node) }
        guard node.kind == .call("EXPLODE") else { return nil }
        try Compiler.require(1...1, "EXPLODE", node)
        let array = try check(node.operands[0], in: .rows)
        guard case .array(let element)? = array.type else {
            throw SQLError("EXPLODE takes an ARRAY", at: node.place)
        }
        return TypedExpression(
            expression: try Expression(node.kind, [array.expression], at: node.place), type: element
        )
    }

    private func call(_ aggregate: Aggregate, _ node: Expression) throws(SQLError)
        -> TypedExpression
    {
        let argument = try check(
            node.operands.first ?? Expression(literal: true, at: node.place), in: .rows)
        let kept =
            node.statistic?.measure == .object ? try check(node.operands[1], in: .rows) : argument
        guard let type = try AggregateCall(aggregate, node, rules).resultType(for: kept.type) else {
            throw SQLError(
                "\(node.statistic?.title ?? aggregate.rawValue) does not take the type \(argument.type?.description ?? "NULL"); use CAST",
                at: node.place)
        }
        if let excess = type.excess { throw SQLError(excess, at: node.place) }
        var operands = [argument.expression] + node.operands.dropFirst()
        if let statistic = node.statistic {
            for index in operands.indices.dropFirst() {
                let isFilter = statistic.hasFilter && index == operands.count - 1
                operands[index] =
                    try isFilter
                    ? condition(operands[index], in: .rows)
                    : check(operands[index], in: .rows).expression
            }
        }
        let call = try Expression(node.kind, operands, at: node.place)
        let isSum = aggregate == .sum || node.statistic?.measure == .sum
        return TypedExpression(
            expression: isSum && type != .interval
                ? try Expression(.cast(type), [call], at: node.place) : call, type: type,
            isNumeric: rules.isStrict && type == .bigint
                && (isSum ? argument.type == .bigint : aggregate != .count && argument.isNumeric))
    }

    private func places(of name: Name, in candidates: Range<Int>) -> [(source: Int, index: Int)] {
        candidates.compactMap { source in
            name.index(amongDeclared: names[source]).map { (source, $0) }
        }
    }

    private func column(_ qualifier: Name?, _ name: Name, _ node: Expression, in scope: Scope)
        throws(SQLError)
        -> TypedExpression
    {
        func bare(_ name: String, _ type: SQLType?) throws(SQLError) -> TypedExpression {
            TypedExpression(
                expression: try Expression(
                    .column(qualifier: nil, name: Name(name, isQuoted: true)), at: node.place),
                type: type)
        }
        let candidates = try sources(calledBy: qualifier, at: node.place)
        if written.window != nil,
            DeclaredSource.windowFields.contains(where: { $0.name == name.declared })
        {
            return try bare(name.declared, .bigint)
        }
        let found = places(of: name, in: candidates)
        if found.count == 1 {
            return try column(found[0].index, of: found[0].source, at: node.place)
        }
        if isShared(name, found) {
            return try check(merged(name, found, at: node.place), in: scope)
        }
        guard found.isEmpty else {
            let choices = found.map { "\(aliases[$0.source]).\(name.declared)" }.joined(
                separator: " or ")
            throw SQLError(
                "several sources have \(name.declared); write \(choices)", at: node.place)
        }
        for source in candidates {
            guard let index = written.sources[source].function?.index(of: name) else { continue }
            return try column(index, of: source, at: node.place)
        }
        if qualifier == nil, let key = unnamedJoinKey, key.name == name.declared {
            return key.value
        }
        if scope == .results, let index = item(calledBy: node) {
            return try bare(items[index].name, items[index].value.type)
        }
        if qualifier == nil, name.mayMeanPresent {
            return try check(Expression(.call(name.declared), at: node.place), in: scope)
        }
        let known = candidates.flatMap { sources[$0].columns.map(\.name) }
        if scope == .results { try written.refuseNameOfAggregate(node) }
        var hint =
            qualifier == nil ? name.hint(amongColumns: known) : name.declared.hint(among: known)
        if hint.isEmpty { hint = "; there are \(known.prefix(12).joined(separator: ", "))" }
        if name.declared == "ROWKEY" || name.declared == "ROWVALUE", let first = written.source,
            first.isStored
        {
            hint +=
                ". FROM \(sources[0].topic.enclosed(in: "'")) reads the topic without its declaration"
        }
        if qualifier == nil { hint += written.sources.adviceOnOuterColumn(name) }
        throw SQLError("there is no column \(name.declared)\(hint)", at: node.place)
    }

    private func sources(calledBy name: Name?, at place: TextPlace) throws(SQLError) -> Range<Int> {
        guard let name else { return sources.indices }
        if let index = name.index(amongDeclared: aliases)
            ?? name.index(amongDeclared: sources.map(\.name))
        {
            return index..<index + 1
        }
        let advice =
            places(of: name, in: sources.indices).isEmpty
            ? name.declared.hint(among: aliases) : "; write -> for a member"
        throw SQLError("there is no source \(name.declared)\(advice)", at: place)
    }

    func column(_ index: Int, of source: Int, at place: TextPlace) throws(SQLError)
        -> TypedExpression
    {
        let field = fields[source][index]
        let kind: Expression.Kind =
            index < fields[source].count - DeclaredSource.placeFields.count
            ? .declared(source: source, index: index, name: field.name)
            : .column(qualifier: Name(aliases[source], isQuoted: true), name: Name(field.name))
        let inner = written.sources[source].query.flatMap { queries?.binders[$0] }
        return TypedExpression(
            expression: try Expression(kind, at: place), type: field.type,
            isNumeric: inner?.items.dropFirst(index).first?.value.isNumeric ?? false)
    }

    // MARK: Items

    private func item(calledBy expression: Expression) -> Int? {
        expression.bareName?.index(amongDeclared: items.map(\.name))
    }

    private func bind(group term: Expression) throws(SQLError) {
        var index =
            term.bareName.map { places(of: $0, in: sources.indices).isEmpty } == true
            ? item(calledBy: term) : nil
        if !isStreaming, !term.isParameter, case .integer(let number)? = term.literal {
            guard number >= 1, number <= items.count else {
                throw SQLError(
                    "there is no column \(number); they go from 1 to \(items.count)", at: term.place
                )
            }
            index = Int(number) - 1
        }
        let group =
            if let index { try budget.mention(items[index].value, at: term.place) } else {
                try check(term, in: .rows)
            }
        if isStreaming, groups.contains(where: { $0.expression.matches(group.expression) }) {
            throw SQLError("GROUP BY has this twice", at: term.place)
        }
        groups.append(group)
    }

    private func bind(_ item: Select.Item) throws(SQLError) {
        switch item {
        case .expression(let expression, let alias):
            let value = try check(expression, in: .items)
            let name = if let alias { alias.declared } else { try name(of: expression) }
            if isStreaming, value.type?.hasInterval == true {
                throw .unsupported(
                    "in a streaming query, a column of type INTERVAL", at: expression.place,
                    "use EXTRACT(EPOCH FROM …), or ::text")
            }
            items.append(Item(value: value, name: name))
        case .all(let qualifier, let place):
            if !exchange(&hasSeenStar, with: true), !partitioning.isEmpty { try addPartitioning() }
            if qualifier == nil, let key = unnamedJoinKey {
                items.append(Item(value: try budget.mention(key.value, at: place), name: key.name))
            }
            for source in try sources(calledBy: qualifier, at: place)
            where !written.sources[source].isHidden {
                try addColumns(of: source, at: place)
            }
        }
        guard items.count <= 1000 else {
            throw SQLError("a result may have at most 1000 columns", at: written.place)
        }
    }

    /// Adds the terms of PARTITION BY that are neither columns nor selected.
    private func addPartitioning() throws(SQLError) {
        var selected = try written.expressions.map { item throws(SQLError) in
            try check(item, in: .items).expression
        }
        for (term, value) in zip(written.partitioning, partitioning)
        where term.columnName == nil && value.type != nil
            && !selected.contains(where: value.expression.matches)
        {
            selected.append(value.expression)
            items.append(Item(value: value, name: try name(of: term)))
        }
    }

    /// In ksqlDB's order, which is that of DELIMITED records.
    private func addColumns(of source: Int, at place: TextPlace) throws(SQLError) {
        let (keyCount, count) = (sources[source].keyCount, sources[source].columns.count)
        let (keys, values) = (Array(0..<keyCount), Array(keyCount..<count))
        let rest = Array(count..<fields[source].count)
        let order =
            partitioning.isEmpty
            ? keys + rest.dropLast(DeclaredSource.placeFields.count) + values
            : values + (sources.count > 1 ? rest : []) + keys
        let hasPrefix = written.sources.count { !$0.isHidden } > 1
        for index in order {
            let own = Name(names[source][index], isQuoted: true)
            let keepsName = !hasPrefix || written.repeatedNames?.contains(own.text) == false
            var value = try column(index, of: source, at: place)
            if keepsName, case let found = places(of: own, in: sources.indices),
                isShared(own, found)
            {
                if items.contains(where: { $0.name.exact == own.text }) { continue }
                value = try check(merged(own, found, at: place), in: .items)
            }
            let name = (keepsName ? "" : aliases[source] + "_") + own.text.text
            items.append(Item(value: try budget.mention(value, at: place), name: name))
        }
    }

    /// A column keeps its name, with its source if another source has that name too. Other names avoid the sources'.
    private func name(of expression: Expression) throws(SQLError) -> String {
        var (stem, isMember) = ("KSQL_COL", false)
        switch expression.kind {
        case .column(let qualifier, let name):
            guard
                let (source, index) = places(
                    of: name, in: try sources(calledBy: qualifier, at: expression.place)
                ).first
            else { return name.declared }
            let all = places(of: name, in: sources.indices)
            let isOnlyItem =
                written.repeatedNames != nil
                && written.expressions.count { $0.ownName.map(name.resembles) == true } == 1
            let isOwn = all.count == 1 || isOnlyItem || qualifier == nil && isShared(name, all)
            return (isOwn ? "" : aliases[source] + "_")
                + names[source][index]
        case .member(let name): (stem, isMember) = (name.declared, true)
        default: break
        }
        var number = 0
        while true {
            let name = isMember && number == 0 ? stem : "\(stem)_\(number)"
            if generatedNames.insert(name.exact).inserted { return name }
            number += 1
        }
    }
}
