internal import ApusPrimitives
internal import CApusJSONMembers

/// The columns of up to `CellColumn.capacity` records. It does the part of a query that has no state, so several batches can
/// be filled at once: it finds members, applies the filter, and computes the keys of groups.
///
/// `fill` takes records, and leaves those that may matter in `selected`. It counts and reports nothing itself. A
/// record that could cause a failure or a warning goes to the row evaluator, so results do not depend on batches.
///
/// `@unchecked Sendable`: one task uses it at a time. A session hands it to the task that fills it, and touches it
/// again only after that task has ended.
@safe final class ColumnBatch: @unchecked Sendable {
    /// What the pipeline has to do with a row.
    enum Need {
        /// It satisfies the filter, and its key and the arguments of its aggregates are known.
        case grouping
        /// It satisfies the filter, and its inputs are known.
        case accepting
        /// Only its inputs are known.
        case filtering
        /// It has to be read again as a record.
        case reading
    }

    struct Selected {
        let row: Int32
        let need: Need
        /// For `grouping`, the hash of its key, and where that is in `keys`.
        var hash: UInt32 = 0
        var key = 0..<0
        /// Whether it satisfies the filter, and the program's keys of ORDER BY are known.
        var hasSortKey = false
    }

    let program: ColumnProgram
    private let cells: UnsafeMutablePointer<ColumnCell>
    private(set) var block: any SQLRecordBlock = [SQLRecord]()
    /// The index in `block` of the first row.
    private(set) var firstIndex = 0
    private(set) var places: [SQLRecordPlace] = []
    private(set) var selected: [Selected] = []
    private(set) var keys = GroupKeys()
    /// By row: whether the record is left to the row evaluator, which makes its cells meaningless.
    var isDeferred: [Bool] = []
    /// The rows of each of the program's selections; nil until a step needs them.
    var selections: [[Int32]?] = []
    var built = BuiltValues()
    /// Whoever has the batch filled sets them.
    var avroLayouts: [Int32: AvroLayout] = [:]
    /// By member: whether a record has had it, in this filling or an earlier one.
    var hasMember: [Bool]
    /// The places of the members of structs that a record has had.
    var foundPlaces: Set<TextPlace> = []

    init(_ program: ColumnProgram) {
        self.program = program
        hasMember = [Bool](repeating: false, count: program.members.count)
        let count = max(program.columnCount, 1) * CellColumn.capacity
        // All cells are initialised here, and live until `deinit`.
        unsafe cells = .allocate(capacity: count)
        unsafe cells.initialize(repeating: .undecided, count: count)
        for case (let index, .constant(let cell)) in program.steps.map(\.step).enumerated() {
            let target = column(program.members.count + index)
            for row in 0..<CellColumn.capacity { target[row] = cell }
        }
    }

    deinit { unsafe cells.deallocate() }

    /// The index is one that the program has given out.
    @inline(__always) func column(_ index: Int) -> CellColumn {
        unsafe CellColumn(base: cells + index &* CellColumn.capacity)
    }

    func fill(_ range: Range<Int>, of block: any SQLRecordBlock) {
        self.block = block
        firstIndex = range.lowerBound
        places.removeAll(keepingCapacity: true)
        block.locate(range, into: &places)
        built.removeAll()
        readMembers()
        runSteps()
        select()
    }

    /// Lets go of the records.
    func empty() { block = [SQLRecord]() }

    private func select() {
        // Local variables spare each row the checks of access to a property.
        var selected = exchange(&selected, with: [])
        var keys = exchange(&keys, with: GroupKeys())
        selected.removeAll(keepingCapacity: true)
        keys.truncate(to: 0)
        let isDeferred = isDeferred
        let filter = program.filter.map(column)
        let inputs = program.inputs.map { column($0.column) }
        let laterInputs = program.inputs.filter { !$0.isForFilter }.map { column($0.column) }
        let sortKeys = program.sortKeys.map(column)
        let rules = program.rules
        let isGrouped = program.grouping != nil
        let parts = program.grouping?.keys.map(column) ?? []
        let arguments = program.grouping?.arguments.map(column) ?? []
        for row in isDeferred.indices {
            if isDeferred[row] {
                selected.append(Selected(row: Int32(row), need: .reading))
                continue
            }
            let holds = if let filter { filter[row].truth } else { Optional(true) }
            if holds == false { continue }
            if isGrouped, holds == true, arguments.allSatisfy({ $0[row].hasValue }) {
                let start = keys.words.count
                if parts.allSatisfy({ keys.append($0[row], rules) }) {
                    let key = start..<keys.words.count
                    selected.append(
                        Selected(row: Int32(row), need: .grouping, hash: keys.hash(key), key: key))
                    continue
                }
                keys.truncate(to: start)
            }
            let isKnown = (holds == true ? laterInputs : inputs).allSatisfy { $0[row].hasValue }
            selected.append(
                Selected(
                    row: Int32(row),
                    need: !isKnown ? .reading : holds == true ? .accepting : .filtering,
                    hasSortKey: holds == true && !sortKeys.isEmpty
                        && sortKeys.allSatisfy { $0[row].hasValue }))
        }
        self.selected = selected
        self.keys = keys
    }
}
