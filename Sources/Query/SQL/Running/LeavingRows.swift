internal import ApusPrimitives

/// Finds the rows that leave the result of a push query: by a deletion, by WHERE on a table, or by HAVING.
///
/// Its plan drops no row by that condition. Each of its rows has whether there is a value, whether the condition
/// holds, the query's own columns, and the key.
///
/// Bound: it remembers the keys of the rows that it has shown, up to its limit. After that it forgets them, and gives a
/// deletion for every row that is not in the result.
struct LeavingRows {
    /// Has whether the condition holds for the row that is being computed.
    private final class Current { var isShown = false }

    private(set) var plan: Plan
    private let names: [String]
    private let isKey: [Bool]
    private let isGrouped: Bool
    /// nil if they do not matter, or are too many.
    private var shownKeys: Set<Bytes>?
    private var freeBytes: Int
    private var room: Int

    init(_ original: Plan, _ binder: Binder, memoryLimit: Int) {
        plan = original
        names = original.columnNames
        isKey = binder.itemsAreKeys
        isGrouped = original.grouping != nil
        freeBytes = memoryLimit
        room = exchange(&plan.limit, with: .max)
        let condition = isGrouped ? plan.grouping?.having.take() : plan.filter.take()
        shownKeys = condition == nil ? nil : []
        if !isGrouped { plan.dropsTombstones = false }
        addColumns(for: condition, binder.sources[0])
    }

    var isComplete: Bool { room == 0 }

    private mutating func addColumns(for condition: Clause?, _ source: DeclaredSource) {
        let current = Current()
        let place = condition?.place ?? plan.place
        func column(_ name: String, _ evaluate: @escaping Evaluate) -> Plan.Output {
            .column(name, Clause(evaluate: evaluate, place: place))
        }
        var outputs = [
            column("has a value") { _ in true },
            column("satisfies the condition") { row throws(Failure) in
                current.isShown = false
                current.isShown = try condition?.evaluate(row).isTrue() ?? true
                return .boolean(current.isShown)
            },
        ]
        // The columns of a hidden row are not computed, because the condition may guard them from failing.
        for case (.column(let name, let clause), let isKey) in zip(plan.outputs, isKey) {
            let guarded: Evaluate = { row throws(Failure) in
                current.isShown || isKey ? try clause.evaluate(row) : .null
            }
            outputs.append(.column(name, Clause(evaluate: guarded, place: clause.place)))
        }
        let slots = keySlots(of: source)
        outputs.append(column("key") { row in .array(slots.map { row[$0] }) })
        plan.outputs = outputs
        plan.needsValue = [true, false] + plan.needsValue + [false]
    }

    private func keySlots(of source: DeclaredSource) -> [Int] {
        // A group's row begins with its keys and the start of its window.
        if let grouping = plan.grouping { return Array(0...grouping.keys.count) }
        let slots = RecordReader(plan.sources[0]).slots
        let bounds = slots.dropFirst(source.columns.count).dropLast(
            DeclaredSource.placeFields.count)
        return Array(slots.prefix(source.keyCount) + bounds)
    }

    /// The query's row or deletion for a row of the plan; nil if there is neither.
    mutating func result(of judged: SQLRow) -> SQLRow? {
        if isComplete { return nil }
        let hasValue = !judged.values[0].isNull
        let satisfies = judged.values[1].boolean == true
        let values = Array(judged.values.dropFirst(2).dropLast())
        let key = PackedValues.pack(judged.values.suffix(1), asKey: true)
        if hasValue, satisfies {
            remember(key)
            room -= 1
            return SQLRow(columns: names, values: values)
        }
        // A deleted key that satisfies the condition by itself may have had a row before the query began.
        guard forget(key) || satisfies else { return nil }
        room -= 1
        var deletion = SQLRow(columns: names, values: zip(values, isKey).map { $1 ? $0 : .null })
        deletion.isDeletion = true
        return deletion
    }

    private static func weight(of key: Bytes) -> Int { key.count + 160 }

    private mutating func remember(_ key: Bytes) {
        guard shownKeys?.insert(key).inserted == true else { return }
        freeBytes -= Self.weight(of: key)
        if freeBytes < 0 { shownKeys = nil }
    }

    /// Returns whether its row may have been shown.
    private mutating func forget(_ key: Bytes) -> Bool {
        if shownKeys == nil { return true }
        guard shownKeys?.remove(key) != nil else { return false }
        freeBytes += Self.weight(of: key)
        return true
    }
}
