internal import ApusPrimitives

/// The windows that a query's WINDOW clause has named. None of them builds on another any longer.
struct NamedWindows {
    private var names: [String] = []
    private var windows: [WrittenWindow] = []
    /// A short name can stand for large expressions, so all mentions together are bounded.
    private var partsLeft = 100_000
    /// Each mention would copy a subquery, and the copies of nested ones multiply.
    private var usedWithSubquery: Set<Int> = []

    mutating func add(_ window: WrittenWindow, as name: Name) throws(SQLError) {
        guard !names.contains(exactly: name.declared) else {
            throw SQLError("two windows are called \(name.text); rename one", at: window.place)
        }
        let whole = try completed(window)
        windows.append(whole)
        names.append(name.declared)
    }

    /// Writes out the windows that the query's calls name, and gives their columns PostgreSQL's names.
    mutating func resolve(in select: inout Select) throws(SQLError) {
        for case (let index, .expression(let item, let alias)) in select.items.enumerated()
        where item.hasWindowCall {
            let name = alias ?? Self.freeName(for: item, among: select.items)
            select.items[index] = .expression(try resolved(item), alias: name)
        }
        for (index, term) in select.orderings.enumerated() where term.expression.hasWindowCall {
            select.orderings[index].expression = try resolved(term.expression)
        }
    }

    /// The name of the item's window function; nil if another column has that name.
    private static func freeName(for item: Expression, among items: [Select.Item]) -> Name? {
        guard let function = item.windowCall?.function else { return nil }
        let name = Name(function.rawValue.lowercased())
        for case .expression(let other, let alias) in items {
            var taken = alias
            switch other.kind {
            case .column(_, let own), .member(let own): taken = alias ?? own
            default: break
            }
            if let taken, name.resembles(taken.text.text) { return nil }
        }
        return name
    }

    private mutating func resolved(_ expression: Expression) throws(SQLError) -> Expression {
        try expression.replacing { node throws(SQLError) in
            guard let call = node.windowCall else { return nil }
            let (arguments, window) = call.parts(of: node)
            return try completed(window).applied(to: call.callKind, arguments, at: node.place)
        }
    }

    private mutating func completed(_ window: WrittenWindow) throws(SQLError) -> WrittenWindow {
        guard let name = window.shape.base else { return window }
        guard let index = name.index(amongDeclared: names) else {
            throw SQLError(
                "there is no window \(name.text); define it with WINDOW \(name.text) AS (…)",
                at: window.place)
        }
        var whole = windows[index]
        partsLeft -= (whole.keys + whole.offsets).reduce(1) { $0 + $1.size }
        guard partsLeft >= 0 else {
            throw SQLError(
                "the mentions of named windows may have at most 100000 parts", at: window.place)
        }
        if (whole.keys + whole.offsets).contains(where: { $0.first(where: \.isSubquery) != nil }),
            !usedWithSubquery.insert(index).inserted
        {
            throw .unsupported(
                "a second use of a named window that has a subquery", at: window.place,
                "make the subquery a column of a query in FROM")
        }
        if window.shape.isOnlyName { return whole }
        guard window.shape.partitionCount == 0, whole.shape.frame == nil,
            window.shape.directions.isEmpty || whole.shape.directions.isEmpty
        else {
            throw SQLError(
                "a window can only add a missing ORDER BY and a frame to \(name.text), which must "
                    + "have no frame; OVER \(name.text) uses it as it is", at: window.place)
        }
        whole.keys += window.keys
        whole.offsets = window.offsets
        whole.shape.directions += window.shape.directions
        whole.shape.frame = window.shape.frame
        return whole
    }
}
