internal import ApusPrimitives

/// Checks a query and compiles it. `Planner+Joins.swift` has the joins, and `Planner+Sources.swift` what narrows a read.
final class Planner {
    let select: Select
    /// Empty if the sources are topics.
    let declared: [DeclaredSource]
    let columns: Columns
    let surroundings: Surroundings
    var plan: Plan
    private(set) var isStreaming = false
    /// By source, until `planSources` gives them to the plan.
    var sourceFilters: [Int: [Clause]] = [:]

    /// The items that are expressions, and each one's alias.
    private let items: [(expression: Expression, alias: String?)]
    /// Compiled, at the same indexes.
    private var itemClauses: [Clause] = []
    private var groups: [Expression] = []
    private var sets: [Set<Int>]?
    private var calls: [Plan.Grouping.Call] = []
    /// For the expressions of rows; nil while each needs its own.
    private var rowWork: WorkBudget?

    /// - Parameter declared: the sources, if `Binder` has made the query.
    static func plan(
        _ select: Select, declared: [DeclaredSource] = [], isStreaming: Bool = false,
        _ surroundings: Surroundings
    ) throws(SQLError) -> Plan {
        let planner = try Planner(select, declared, surroundings)
        planner.isStreaming = isStreaming
        // The stages of a job have their own threads, so they cannot share a budget.
        planner.rowWork = isStreaming ? nil : planner.plan.rowWork
        let rest = try planner.planJoins()
        planner.rowWork = planner.plan.rowWork
        try planner.planFilter(rest)
        if select.isGrouped { try planner.planGroups() } else { try planner.planRows() }
        try planner.planSources()
        if select.groupingSets != nil || !planner.plan.windows.calls.isEmpty {
            // Like any aggregate, these leave out records without a value.
            planner.plan.dropsTombstones =
                planner.columns.fields.first?.contains { $0.kind == .value } == false
        }
        return planner.plan
    }

    private init(_ select: Select, _ declared: [DeclaredSource], _ surroundings: Surroundings)
        throws(SQLError)
    {
        (self.select, self.declared, self.surroundings) = (select, declared, surroundings)
        columns = try Columns(select.sources, declared: declared)
        items = select.items.compactMap {
            if case .expression(let expression, let alias) = $0 {
                (expression, alias?.text.text)
            } else {
                nil
            }
        }
        if let place = select.testAsAlias, surroundings.rules.isStrict {
            throw SQLError(
                "this could be a test or an alias; write IS NULL or IS NOT NULL, or put AS before it",
                at: place)
        }
        columns.sharedNames = select.joins.flatMap(\.sharedColumns)
        plan = Plan(place: select.place, rules: surroundings.rules)
        plan.hasInnerValues =
            columns.hasDeclaredTimes
            || select.allExpressions.contains { expression in
                expression.mayMakeFineTime
                    || expression.first {
                        [.arithmetic(.subtract), .coercion(.interval)].contains($0.kind)
                    }
                        != nil
            }
        (plan.isDistinct, plan.follows) = (select.isDistinct, select.emitPlace != nil)
        plan.aliases = items.compactMap(\.alias)
        plan.limit = select.limit ?? .max
        plan.offset = select.offset
    }

    // MARK: Compiling

    func clause(
        _ expression: Expression, work: WorkBudget? = nil, asCondition: Bool = false,
        lookUp: @escaping (Expression) throws(SQLError) -> Evaluate?
    )
        throws(SQLError) -> Clause
    {
        let compiler = Compiler(
            surroundings: surroundings, lookUp: lookUp,
            isRecordTime: { [self] in
                columns.target(of: $0)?.kind == .time || windowBound($0) != nil
                    || $0.isStoredWindowBound || isTimeOfSubquery($0)
            },
            innerMember: columns.innerMember,
            partFailed: { [parts = plan.partFailures] in parts.note($0, $1) },
            work: work ?? plan.resultWork)
        var evaluate = try compiler.compile(expression, asCondition: asCondition)
        // A job stores its values, in state and in topics.
        if isStreaming, !asCondition, expression.mayMakeFineTime || columns.hasDeclaredTimes {
            evaluate = { [evaluate] row throws(Failure) in try evaluate(row).inMilliseconds }
        }
        return Clause(
            evaluate: evaluate, place: expression.place, work: compiler.work, written: expression)
    }

    /// - Parameter condition: what is left of WHERE.
    private func planFilter(_ condition: Expression?) throws(SQLError) {
        columns.use = plan.joins.isEmpty ? .filter : .row
        defer { columns.use = .row }
        plan.filter = try condition.map(ofRows(condition:))
    }

    /// The same with a literal in place of each cast and each sum of constants, so that no row computes those.
    private func folded(_ node: Expression) throws(SQLError) -> Expression {
        let whole =
            node.operands.isEmpty
            ? node : try Expression(node.kind, node.operands.map(folded), at: node.place)
        switch node.kind {
        case .cast, .coercion, .convert, .arithmetic, .typedArithmetic, .negate, .orNull: break
        case .call("NOW"), .call("CURRENT_TIMESTAMP"), .call("CURRENT_DATE"):
            if plan.follows || isStreaming { return whole }
        default: return whole
        }
        // Text is left alone, because it can be long.
        guard whole.operands.allSatisfy({ $0.literal?.weight ?? .max < 256 }) else { return whole }
        let compiler = Compiler(
            surroundings: surroundings, lookUp: { _ in nil }, isRecordTime: { _ in false },
            innerMember: InnerMember.init,
            partFailed: { failure, _ throws(Failure) in throw failure })
        guard let value = try? compiler.compile(whole)([]), value.string == nil, !value.isNull
        else { return whole }
        return Expression(literal: value, at: node.place)
    }

    /// Whether it is a record's or a window's time that a subquery has passed on under its name.
    private func isTimeOfSubquery(_ expression: Expression) -> Bool {
        guard let source = columns.target(of: expression)?.source, source < select.sources.count,
            select.sources[source].query != nil, let name = expression.columnName
        else { return false }
        return Name(name).index(in: ["ROWTIME", "WINDOWSTART", "WINDOWEND"]) != nil
    }

    /// Compiles an expression of the columns of records.
    func ofRows(_ expression: Expression) throws(SQLError) -> Clause {
        try ofRows(expression, asCondition: false)
    }

    func ofRows(condition: Expression) throws(SQLError) -> Clause {
        try ofRows(condition, asCondition: true)
    }

    private func ofRows(_ written: Expression, asCondition: Bool) throws(SQLError) -> Clause {
        let expression = try folded(written)
        var compiled = try clause(
            expression, work: rowWork ?? WorkBudget(), asCondition: asCondition
        ) {
            [self] node throws(SQLError) in
            guard windowBound(node) == nil else {
                throw SQLError(
                    "a window's bounds are known only in SELECT, HAVING and ORDER BY",
                    at: node.place)
            }
            return try columns.lookUp(node)
        }
        compiled.inColumns = ColumnExpression(
            expression, columns, plan.rules, asCondition: asCondition)
        return compiled
    }

    /// 0 for WINDOWSTART and 1 for WINDOWEND, in a query with windows.
    private func windowBound(_ expression: Expression) -> Int? {
        select.window == nil ? nil : expression.bareName?.index(in: ["WINDOWSTART", "WINDOWEND"])
    }

    /// The name of an item's column; nil if it has none of its own.
    private static func name(of item: (expression: Expression, alias: String?)) -> String? {
        item.alias ?? item.expression.ownName
    }

    /// The index of the item whose column has this bare name, as a whole term of ORDER BY may say.
    private func item(shownAs expression: Expression) -> Int? {
        guard case .member? = columns.target(of: expression)?.kind else { return nil }
        // A bare item reads what the same name would read anyway.
        let names = items.map { $0.expression.bareName == nil ? Self.name(of: $0) ?? "" : "" }
        return expression.bareName?.index(in: names).flatMap { index in
            names.count { $0.exact == names[index].exact } == 1 ? index : nil
        }
    }

    /// The index of the item that has this bare name as its alias.
    private func item(calledBy expression: Expression) -> Int? {
        expression.bareName?.index(in: items.lazy.map { $0.alias ?? "" })
    }

    /// As `item(standingFor:)`. In PostgreSQL a column comes before an alias, so the query fails if a record has one.
    private func item(replacing expression: Expression) throws(SQLError) -> Int? {
        guard let index = item(standingFor: expression), let name = expression.bareName else {
            return nil
        }
        if plan.rules.isUntyped, !plan.follows { try columns.presumeAlias(name) }
        return index
    }

    /// As `item(calledBy:)`, unless a column of that name is known to exist, which is then what is meant.
    private func item(standingFor expression: Expression) -> Int? {
        guard case .member? = columns.target(of: expression)?.kind else { return nil }
        return item(calledBy: expression).flatMap { index in
            items[index].expression.first { columns.areSame($0, expression, ignoringCase: true) }
                == nil ? index : nil
        }
    }

    /// The index of the item that a number such as the 2 of `ORDER BY 2` stands for.
    private func item(numberedBy expression: Expression) throws(SQLError) -> Int? {
        guard case .integer(let number)? = expression.literal, !expression.isParameter else {
            return nil
        }
        guard items.count == select.items.count else {
            throw SQLError("columns have no numbers beside *; use a name", at: expression.place)
        }
        guard (1...Int64(items.count)).contains(number) else {
            throw SQLError(
                "there is no column \(number); they go from 1 to \(items.count)",
                at: expression.place)
        }
        return Int(number) - 1
    }

    private func planOrderings(lookUp: @escaping (Expression) throws(SQLError) -> Evaluate?)
        throws(SQLError)
    {
        var terms: [Expression] = []
        for var ordering in select.orderings {
            if ordering.leavesNullsOpen, plan.rules.isStrict { ordering.putsNullsFirst = true }
            let index =
                try item(numberedBy: ordering.expression) ?? item(calledBy: ordering.expression)
                ?? item(shownAs: ordering.expression)
            let isSelected =
                index != nil || items.count < select.items.count
                || items.contains {
                    columns.areSame($0.expression, ordering.expression, ignoringCase: true)
                }
            guard isSelected || !select.isDistinct else {
                throw SQLError(
                    "with DISTINCT, ORDER BY takes only what SELECT has",
                    at: ordering.expression.place)
            }
            var key =
                if let index { itemClauses[index] } else {
                    try clause(ordering.expression, lookUp: lookUp)
                }
            let term = index.map { items[$0].expression } ?? ordering.expression
            if !select.isGrouped,
                index != nil || term.first(where: { item(standingFor: $0) != nil }) == nil
            {
                key.inColumns = ColumnExpression(term, columns, plan.rules, asCondition: false)
            }
            plan.orderings.append((ordering, key))
            terms.append(term)
        }
        try planDistinctKeys(terms)
    }

    // MARK: Without groups

    private func planRows() throws(SQLError) {
        itemClauses = try items.map { item throws(SQLError) in
            try clause(item.expression) { [self] node throws(SQLError) in
                guard node.kind == .call("EXPLODE") else { return try ofWindowedRow(node) }
                try Compiler.require(1...1, "EXPLODE", node)
                let slot = try columns.newSlot(at: node.place)
                plan.explosions.append((slot, try ofRows(node.operands[0])))
                return { $0[slot] }
            }
        }
        try planOutputs()
        try planOrderings { [self] node throws(SQLError) in
            if let index = try item(replacing: node) { return itemClauses[index].evaluate }
            return try ofWindowedRow(node)
        }
    }

    private func ofWindowedRow(_ node: Expression) throws(SQLError) -> Evaluate? {
        if node.kind == .call("GROUPING") {
            throw SQLError("GROUPING needs GROUP BY", at: node.place)
        }
        if let result = try windowResult(of: node, lookUp: columns.lookUp) { return result }
        return try columns.lookUp(node)
    }

    // MARK: With groups

    private func planGroups() throws(SQLError) {
        for case .all(_, let place) in select.items {
            throw SQLError(
                "* cannot stand beside groups or aggregates; name the columns", at: place)
        }
        if let window = select.window, select.source == nil {
            throw SQLError("WINDOW needs FROM", at: window.place)
        }
        if let written = select.groupingSets { try planKeys(of: written) } else { try planKeys() }
        let keys = try groups.map(ofRows(_:))
        itemClauses = try items.map { item throws(SQLError) in
            try clause(item.expression) { [self] node throws(SQLError) in
                try ofWindowedGroup(node, knowsAliases: false)
            }
        }
        try planOutputs()
        let having = try select.having.map { having throws(SQLError) in
            try clause(having, asCondition: true, lookUp: ofHaving)
        }
        try planOrderings { [self] node throws(SQLError) in
            try ofWindowedGroup(node, knowsAliases: true)
        }
        let window = try select.window.map { window throws(SQLError) in
            (window, try columns.slot(of: .time, in: 0, at: window.place))
        }
        let grouping = Plan.Grouping(keys: keys, window: window, calls: calls, having: having)
        if let sets { plan.groupingSets = (grouping, sets) } else { plan.grouping = grouping }
    }

    private func item(forGroup term: Expression) throws(SQLError) -> Int? {
        if let index = try item(numberedBy: term) { return index }
        return try item(replacing: term)
    }

    private func planKeys() throws(SQLError) {
        var grouped: Set<Int> = []
        for group in select.groups {
            let index = try item(forGroup: group)
            if let index, !grouped.insert(index).inserted { continue }
            groups.append(index.map { items[$0].expression } ?? group)
        }
    }

    /// A term that several sets have is one key.
    private func planKeys(of written: [[Int]]) throws(SQLError) {
        if let window = select.window {
            throw .unsupported(
                "WINDOW with ROLLUP, CUBE or GROUPING SETS", at: window.place, "group by DATE_BIN")
        }
        var keys: [Int] = []
        for group in select.groups {
            let index = try item(forGroup: group)
            let term = index.map { items[$0].expression } ?? group
            let known = groups.firstIndex { columns.areSame($0, term, ignoringCase: true) }
            keys.append(known ?? groups.count)
            if known == nil { groups.append(term) }
        }
        sets = written.map { set in Set(set.map { keys[$0] }) }
    }

    private func ofWindowedGroup(_ node: Expression, knowsAliases: Bool) throws(SQLError)
        -> Evaluate?
    {
        let result = try windowResult(of: node) { [self] inner throws(SQLError) in
            try ofGroup(inner, knowsAliases: false)
        }
        if let result { return result }
        return try ofGroup(node, knowsAliases: knowsAliases)
    }

    /// HAVING comes before the calls with OVER, so it cannot read one through its alias.
    private func ofHaving(_ node: Expression) throws(SQLError) -> Evaluate? {
        if let index = item(calledBy: node), items[index].expression.hasWindowCall,
            !groups.contains(where: { columns.areSame($0, node, ignoringCase: true) })
        {
            throw .misplacedWindowCall(at: node.place)
        }
        return try ofGroup(node, knowsAliases: true)
    }

    private func ofGroup(_ node: Expression, knowsAliases: Bool) throws(SQLError) -> Evaluate? {
        func index(among written: [Expression], ignoringCase: Bool) -> Int? {
            written.firstIndex { columns.areSame($0, node, ignoringCase: ignoringCase) }
        }
        if let key = index(among: groups, ignoringCase: false)
            ?? index(among: groups, ignoringCase: true)
        {
            return { $0[key] }
        }
        if let bound = windowBound(node) { return { [slot = groups.count + bound] in $0[slot] } }
        if node.kind == .call("GROUPING") {
            return try groupingBits(node, keys: groups, sets: sets)
        }
        if Aggregate(of: node) != nil { return try result(of: node) }
        if case .call(let name) = node.kind, node.operands.first?.bareName?.mayMeanPresent == true,
            Name(name).mayMeanPresent
        {
            // It is not a key of the group, so it cannot mean a member.
            return try ofRows(Expression(node.kind, at: node.place)).evaluate
        }
        guard let name = node.columnName else { return nil }
        if select.source?.function?.isOuterRow == true,
            case (0, .declared(let index), nil)? = columns.target(of: node)
        {
            return { [outer = plan.outerRow] _ in outer.values[index] }
        }
        if knowsAliases, let index = item(calledBy: node) { return itemClauses[index].evaluate }
        if knowsAliases, plan.aliases.contains(exactly: name) {
            throw SQLError(
                "\(name) is the source's column here; repeat the aggregate, or give it another alias",
                at: node.place)
        }
        if knowsAliases { try select.refuseNameOfAggregate(node) }
        throw SQLError(
            "\(name) may differ within a group; add it to GROUP BY, or use an aggregate such as "
                + "LATEST_BY_OFFSET(\(name))" + (isStreaming ? select.adviceOnNumberedGroup : ""),
            at: node.place)
    }

    /// Reads the result of an aggregate in a group's row.
    private func result(of node: Expression) throws(SQLError) -> Evaluate? {
        guard let aggregate = Aggregate(of: node) else { return nil }
        let known = calls.firstIndex { columns.areSame($0.written, node, ignoringCase: false) }
        if known == nil { calls.append(try call(aggregate, node)) }
        let slot = groups.count + 2 + (known ?? calls.count - 1)
        return { $0[slot] }
    }

    private func call(_ aggregate: Aggregate, _ node: Expression) throws(SQLError)
        -> Plan.Grouping.Call
    {
        let call = try AggregateCall(aggregate, node, plan.rules)
        guard calls.count < 1000 else {
            throw SQLError("a query may have at most 1000 aggregates", at: node.place)
        }
        let argument = try ofRows(
            call.statistic?.argument(of: node) ?? node.operands.first
                ?? Expression(literal: true, at: node.place))
        return Plan.Grouping.Call(
            written: node, aggregate: call,
            argument: Clause(
                evaluate: argument.evaluate, place: node.place, work: argument.work,
                inColumns: argument.inColumns))
    }

    // MARK: The result's columns

    private func planOutputs() throws(SQLError) {
        var expressions = zip(try columnNames(), itemClauses).map(Plan.Output.column)[...]
        for item in select.items {
            guard case .all(let name, let place) = item else {
                plan.outputs.append(expressions.removeFirst())
                continue
            }
            let sources = columns.shownSources.filter {
                name == nil || name?.index(in: columns.names) == $0
            }
            guard !sources.isEmpty else {
                throw SQLError(
                    name.map { "there is no source \($0.text)" } ?? "* needs a topic; add FROM",
                    at: place)
            }
            for source in sources {
                let prefix = columns.shownSources.count > 1 ? columns.names[source] + "_" : ""
                plan.outputs.append(
                    .all(
                        slot: try columns.slot(of: .all, in: source, at: place), prefix: prefix,
                        repeated: select.repeatedNames))
            }
        }
    }

    /// A column keeps its name, with its qualifier if that tells it from another.
    private func columnNames() throws(SQLError) -> [String] {
        let plain = items.map(Self.name)
        let counts = Dictionary(plain.compactMap { $0.map { ($0.exact, 1) } }, uniquingKeysWith: +)
        var (names, taken, unnamed) = ([String](), Set<ExactString>(), 0)
        for (item, plain) in zip(items, plain) {
            var name = plain ?? "KSQL_COL_\(unnamed)"
            if plain == nil { unnamed += 1 }
            if item.alias == nil, counts[name] ?? 0 > 1,
                case .column(let qualifier?, _) = item.expression.kind
            {
                name = "\(qualifier.text)_\(name)"
            }
            guard taken.insert(name).inserted else {
                throw SQLError(
                    "two columns are called \(name); give one another name with AS",
                    at: item.expression.place)
            }
            names.append(name)
        }
        return names
    }
}
