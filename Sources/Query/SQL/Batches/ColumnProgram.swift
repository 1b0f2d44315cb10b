internal import ApusPrimitives
internal import CApusJSONMembers

/// What a `ColumnBatch` computes for the records of one source. It is immutable, so threads share it.
///
/// Invariant: the wanted members have the first columns, and each step writes the column after those before it.
struct ColumnProgram: Sendable {
    /// Operands are columns.
    enum Step: Sendable {
        case partition, offset, timestamp
        /// The key of a topic without a declaration.
        case bareKey
        /// A key in the format KAFKA.
        case declaredKey(SQLType)
        case constant(ColumnCell)
        case comparison(Expression.Comparison, Int, Int)
        case arithmetic(Expression.Arithmetic, Int, Int, ClosedRange<Int64>)
        case and(Int, Int, isExact: Bool)
        case or(Int, Int)
        case not(Int)
        case function(ColumnFunction, Int)
        case changingCase(Int, toUpper: Bool)
        case isNull(Int)
        case isIn(Int, [ColumnCell])
        case like(Int, LikePattern, length: Int)
        case member(ScannedMembers, of: Int, TextPlace?)
        case choice(when: Int, then: Int, otherwise: Int)
        case coalesce(Int, Int)
    }

    /// Some rows of another selection. Selection 0 has all that are not deferred.
    struct Selection: Sendable {
        let parent: Int
        let column: Int
        /// What the column must be as a condition; nil if it must be null.
        let truth: Bool?
    }

    struct Grouping: Sendable {
        let keys: [Int]
        let arguments: [Int]
    }

    /// Bounds the memory of a batch, and the work for one row.
    private static let mostColumns = 256

    private(set) var rules: Rules
    private(set) var members = ScannedMembers()
    /// For a declared source, the type of each member. It is empty for a topic.
    private(set) var layouts: [TypeLayout] = []
    private(set) var declaredFields: [SQLField] = []
    private(set) var isDeclaredAvro = false
    /// A step computes only the rows for which the row evaluator would, and its other cells mean nothing.
    private(set) var steps: [(step: Step, selection: Int)] = []
    /// Selection `i` is at index `i - 1`.
    private(set) var selections: [Selection] = []
    /// The one that new steps get.
    private var selection = 0
    /// The slot of each field that the query reads, its column, and whether only the filter reads it.
    private(set) var inputs: [(slot: Int, column: Int, isForFilter: Bool)] = []
    /// In a join it is that of the source, and otherwise that of the query.
    private(set) var filter: Int?
    /// Those of ORDER BY, if a LIMIT lets them spare the rows that come too late.
    private(set) var sortKeys: [Int] = []
    /// The names of the wanted members of a topic without a declaration.
    private(set) var memberNames: [Name] = []
    /// Whether a value that names a schema has to be decoded, even if no member of it is wanted.
    private(set) var decodesValues = false
    /// nil unless a row that satisfies the filter can go straight into a group.
    private(set) var grouping: Grouping?
    /// It keeps the texts of the constants.
    private var constants = BuiltValues()

    var columnCount: Int { members.count + steps.count }

    func layout(ofMember index: Int) -> TypeLayout? { layouts.isEmpty ? nil : layouts[index] }

    /// nil if the source is read row by row.
    init?(_ plan: Plan, source index: Int) {
        let source = plan.sources[index]
        guard !plan.follows, !source.written.isTable, source.fields.count <= Self.mostColumns / 2
        else { return nil }
        rules = plan.rules
        decodesValues = source.scan.needsValues
        if let declared = source.coder?.source {
            guard addInputs(source.fields, of: declared) else { return nil }
        } else {
            addInputs(source.fields)
        }
        let reading = self
        let conditions = plan.joins.isEmpty ? plan.filter.map { [$0] } ?? [] : source.filters
        filter = ColumnExpression(all: conditions).map { column(for: $0) }
        if columnCount > Self.mostColumns {
            self = reading
            filter = add(.constant(.undecided))
        }
        guard plan.joins.isEmpty else { return }
        let filtering = self
        if let filter { narrow(to: filter, true) }
        if plan.limit < .max, plan.grouping == nil, plan.groupingSets == nil,
            plan.windows.calls.isEmpty,
            plan.explosions.isEmpty
        {
            sortKeys = plan.orderings.map { column(for: $0.key.inColumns) }
        }
        if let written = plan.grouping, written.window == nil {
            grouping = Grouping(
                keys: written.keys.map { column(for: $0.inColumns) },
                arguments: written.calls.map { column(for: $0.argument.inColumns) })
        }
        if columnCount > Self.mostColumns { self = filtering }
    }

    // MARK: Inputs

    private mutating func addInput(_ field: Field, column: Int) {
        if field.use != .absence { inputs.append((field.slot, column, field.use == .filter)) }
    }

    private mutating func addInputs(_ fields: [Field]) {
        for field in fields {
            guard case .member(let name) = field.kind else { continue }
            addInput(field, column: members.count)
            memberNames.append(name)
            members.add(name.text.text, ignoresCase: !name.isQuoted)
        }
        for field in fields {
            if case .member = field.kind { continue }
            addInput(field, column: add(Self.step(reading: field.kind)))
        }
    }

    /// A record must fit all its columns, so all are read. Returns false unless the values are plain JSON or Avro.
    private mutating func addInputs(_ fields: [Field], of source: DeclaredSource) -> Bool {
        let keys = source.columns.indices.filter { source.columns[$0].role == .key }
        let values = source.columns.indices.filter { source.columns[$0].role == .value }
        isDeclaredAvro = source.valueFormat.kind == .avro
        guard source.valueFormat.kind == .json || isDeclaredAvro,
            keys.isEmpty || source.keyFormat.kind == .kafka,
            keys.count + values.count == source.columns.count, !values.isEmpty,
            source.window == nil,
            source.timeColumn == nil
        else { return false }
        members.needsASCIINames = true
        for index in values {
            let field = source.columns[index].field
            let isPlain = [.string, .int, .bigint, .double, .boolean, .date, .timestamp].contains(
                field.type)
            addInput(fields[index], column: members.count)
            layouts.append(TypeLayout(field.type, isAvro: false, isStrict: rules.isStrict))
            declaredFields.append(field)
            // A member matches exactly, or else in upper case.
            let hasLowerCase = field.name.utf8.contains { $0 &- 0x61 < 26 }
            members.add(field.name, ignoresCase: !hasLowerCase, staysRaw: !isPlain)
        }
        for index in keys {
            addInput(fields[index], column: add(.declaredKey(source.columns[index].field.type)))
        }
        for field in fields.dropFirst(source.columns.count) {
            addInput(field, column: add(Self.step(reading: field.kind)))
        }
        return true
    }

    private static func step(reading kind: Field.Kind) -> Step {
        switch kind {
        case .partition: .partition
        case .offset: .offset
        case .time: .timestamp
        case .key: .bareKey
        case .value, .all, .member, .declared: .constant(.undecided)
        }
    }

    // MARK: Expressions

    private mutating func add(_ step: Step) -> Int {
        steps.append((step, selection))
        return columnCount - 1
    }

    private mutating func column(for expression: ColumnExpression) -> Int {
        // The caller drops a program that has grown too large.
        if columnCount > Self.mostColumns { return 0 }
        if case .slot(let slot) = expression, let input = inputs.first(where: { $0.slot == slot }) {
            return input.column
        }
        return add(step(for: expression))
    }

    private mutating func narrow(to column: Int, _ truth: Bool?) {
        selections.append(Selection(parent: selection, column: column, truth: truth))
        selection = selections.count
    }

    private mutating func column(
        for expression: ColumnExpression, where condition: Int, is truth: Bool?
    ) -> Int {
        let outer = selection
        defer { selection = outer }
        narrow(to: condition, truth)
        return column(for: expression)
    }

    private mutating func step(for expression: ColumnExpression) -> Step {
        switch expression {
        case .undecided, .slot: return .constant(.undecided)
        case .constant(let value): return .constant(cell(for: value))
        case .comparison(let comparison, let left, let right):
            return .comparison(comparison, column(for: left), column(for: right))
        case .arithmetic(let sign, let left, let right, let range):
            return .arithmetic(sign, column(for: left), column(for: right), range)
        case .and(let left, let right, let isExact):
            let first = column(for: left)
            return .and(first, column(for: right, where: first, is: true), isExact: isExact)
        case .or(let left, let right):
            let first = column(for: left)
            return .or(first, column(for: right, where: first, is: false))
        case .not(let operand): return .not(column(for: operand))
        case .function(let function, let operand): return .function(function, column(for: operand))
        case .changingCase(let operand, let toUpper):
            return .changingCase(column(for: operand), toUpper: toUpper)
        case .isNull(let operand): return .isNull(column(for: operand))
        case .isIn(let operand, let list):
            return .isIn(column(for: operand), list.map { cell(for: $0) })
        case .like(let operand, let pattern, let length):
            return .like(column(for: operand), pattern, length: length)
        case .member(let name, let whole, let place):
            var wanted = ScannedMembers()
            wanted.add(name.text.text, ignoresCase: !name.isQuoted)
            return .member(wanted, of: column(for: whole), place)
        case .choice(let when, let then, let otherwise):
            let condition = column(for: when)
            return .choice(
                when: condition, then: column(for: then, where: condition, is: true),
                otherwise: column(for: otherwise, where: condition, is: false))
        case .coalesce(let left, let right):
            let first = column(for: left)
            return .coalesce(first, column(for: right, where: first, is: nil))
        }
    }

    private mutating func cell(for constant: SQLValue) -> ColumnCell {
        if case .decimal(let number) = constant, constant == .double(number.double) {
            return ColumnCell(.decimal, number.double.bitPattern)
        }
        let cell = constants.cell(for: constant)
        return cell.kind == .built ? .undecided : cell
    }
}
