internal import ApusPrimitives

/// Pairs a writer's types with a reader's, by Avro's rules of schema resolution.
///
/// Types recurse, and named types can chain without limit. So each pair is visited once, from a
/// queue, and its path is the shortest one that leads to it.
struct AvroPlanner {
    private typealias Step = AvroPlan.Step

    private struct Pair: Hashable {
        let written: AvroSchema.Index
        let wanted: AvroSchema.Index
    }

    var budget: SchemaBudget
    private(set) var problems: [CompatibilityProblem] = []
    private let reader: AvroSchema
    private let writer: AvroSchema
    private let options: CompatibilityOptions
    /// In the order of their steps, each with the step and the field that first led to it.
    private var pairs: [(pair: Pair, parent: Int, field: String?)] = []
    private var numbers: [Pair: Int] = [:]
    /// The step that is being planned.
    private var current = -1
    private var warnings = 0

    init(
        reader: AvroSchema, writer: AvroSchema, options: CompatibilityOptions, budget: SchemaBudget
    ) {
        (self.reader, self.writer, self.options, self.budget) = (reader, writer, options, budget)
    }

    mutating func plan() throws(SchemaError) -> [AvroPlan.Step] {
        var steps: [Step] = []
        _ = step(writer.root, reader.root)
        while steps.count < pairs.count {
            current = steps.count
            steps.append(try plan(pairs[current].pair))
        }
        return steps
    }

    /// The number of a pair's step, which is planned later if it is new.
    private mutating func step(
        _ written: AvroSchema.Index, _ wanted: AvroSchema.Index, field: String? = nil
    ) -> Int {
        let pair = Pair(written: written, wanted: wanted)
        if let number = numbers[pair] { return number }
        numbers[pair] = pairs.count
        pairs.append((pair, current, field))
        return pairs.count - 1
    }

    private mutating func plan(_ pair: Pair) throws(SchemaError) -> Step {
        let (written, wanted) = (writer[pair.written], reader[pair.wanted])
        try budget.spend(8 + wanted.parts.notes.aliases.count)
        if written.kind == .union {
            try budget.spend(4 * written.parts.children.count)
            return .fromUnion(written.parts.children.map { step($0, pair.wanted) })
        }
        if wanted.kind == .union { return try planBranch(for: pair.written, in: wanted) }
        guard written.kind == wanted.kind || Self.widens(written.kind, to: wanted.kind) else {
            return fail(
                "TYPE_MISMATCH",
                "\(options.reader) has \(wanted.title), which cannot read \(written.title)",
                remedy: written.kind == .null
                    ? "keep the field optional in both, or add one with a new name"
                    : "keep the type, or add a field with a new name and a default")
        }
        guard Self.namesMatch(written, wanted) else {
            return fail(
                "NAME_MISMATCH",
                "\(options.reader) has \(wanted.title), and \(options.writer) \(written.title)",
                remedy: options.readerIsNew
                    ? "keep the name, or add \"aliases\": [\"\(written.label.abridged)\"]"
                    : "keep the name")
        }
        switch written.kind {
        case .record: return try planRecord(written, wanted)
        case .enumeration: return try planEnumeration(written, wanted)
        case .array, .map:
            return .collection(written.kind, element: step(written.element, wanted.element))
        case .fixed where written.parts.size != wanted.parts.size:
            return fail(
                "FIXED_SIZE_MISMATCH",
                "\(wanted.title) has \(wanted.parts.size) bytes in \(options.reader), and "
                    + "\(written.parts.size) in \(options.writer)", remedy: "keep the size")
        default:
            compareMeanings(written, wanted)
            return .scalar(written: written, wanted: wanted)
        }
    }

    private static func widens(_ written: AvroType.Kind, to wanted: AvroType.Kind) -> Bool {
        switch (written, wanted) {
        case (.int, .long), (.int, .float), (.int, .double), (.long, .float), (.long, .double),
            (.float, .double), (.string, .bytes), (.bytes, .string):
            true
        default: false
        }
    }

    private static func namesMatch(_ written: AvroType, _ wanted: AvroType) -> Bool {
        guard let old = written.parts.name, let new = wanted.parts.name else { return true }
        return old.short.exact == new.short.exact
            || wanted.parts.notes.aliases.contains(exactly: old.full)
    }

    /// The reader's branch is the one of the same name, or else the first that matches or is wider.
    private mutating func planBranch(for index: AvroSchema.Index, in union: AvroType)
        throws(SchemaError) -> Step
    {
        let (written, children) = (writer[index], union.parts.children)
        var branch = union.parts.positions[written.label]
        if branch.map({ reader[children[$0]].kind }) != written.kind {
            branch = nil
            for (position, child) in children.enumerated() where branch == nil {
                let wanted = reader[child]
                try budget.spend(1 + wanted.parts.notes.aliases.count)
                let isSame = wanted.kind == written.kind && Self.namesMatch(written, wanted)
                if isSame || Self.widens(written.kind, to: wanted.kind) { branch = position }
            }
        }
        if let branch { return .intoUnion(branch: branch, step: step(index, children[branch])) }
        return fail(
            "MISSING_UNION_BRANCH",
            "the union in \(options.reader) has no branch for \(written.title)",
            remedy: options.readerIsNew
                ? "keep that branch" : "leave that branch out, or update the consumers first")
    }

    private mutating func planRecord(_ written: AvroType, _ wanted: AvroType) throws(SchemaError)
        -> Step
    {
        let fields = written.parts.fields
        try budget.spend(4 * (fields.count + wanted.parts.fields.count))
        var targets = [(position: Int, step: Int)?](repeating: nil, count: fields.count)
        var template: [AvroValue] = []
        var failure: Step?
        for (position, field) in wanted.parts.fields.enumerated() {
            try budget.spend(field.notes.aliases.count)
            // An alias does not take a field that the reader also has by its name.
            let aliased = field.notes.aliases.filter { wanted.parts.positions[$0] == nil }
                .compactMap { written.parts.positions[$0] }.first { targets[$0] == nil }
            if let source = written.parts.positions[field.name] ?? aliased {
                targets[source] = (
                    position, step(fields[source].type, field.type, field: field.name)
                )
                template.append(.null)
                continue
            }
            let value = try reader.defaultValue(of: field, budget: &budget)
            let step = try checkDefault(of: field, value)
            // Our reader also uses some defaults that others cannot.
            if let value { template.append(value) } else { failure = failure ?? step }
        }
        return failure
            ?? .record(AvroPlan.RecordStep(written: written, targets: targets, template: template))
    }

    /// Notes the problem of a field that the writer lacks. There always is one if `value` is nil.
    private mutating func checkDefault(of field: AvroField, _ value: AvroValue?)
        throws(SchemaError) -> Step?
    {
        let subject = "the field '\(field.name.abridged)' is missing in \(options.writer)"
        if field.hasDefault {
            let isValid = try reader.hasValidDefault(field, budget: &budget)
            var flaw = "does not fit its type"
            if isValid, let value {
                guard case .union(1..., _) = value else { return nil }
                flaw = "does not fit the union's first branch, as older Java readers require"
            }
            return fail(
                "INVALID_DEFAULT_VALUE", at: field.name,
                "\(subject), and its default in \(options.reader) \(flaw)",
                remedy: options.readerIsNew
                    ? "correct the default, since readers fail when they need it"
                    : "keep the field, or first register a version with a correct default",
                isWarning: isValid)
        }
        return fail(
            "READER_FIELD_MISSING_DEFAULT_VALUE", at: field.name,
            "\(subject), and has no default in \(options.reader)",
            remedy: options.readerIsNew
                ? "give it a default" : "keep the field, or first register a version with a default"
        )
    }

    private mutating func planEnumeration(_ written: AvroType, _ wanted: AvroType)
        throws(SchemaError) -> Step
    {
        let names = written.parts.symbols
        try budget.spend(names.count)
        let symbols = names.map { wanted.parts.positions[$0] ?? wanted.parts.defaultSymbol }
        let missing = zip(names, symbols).filter { $0.1 == nil }.map(\.0)
        if !missing.isEmpty {
            let list = missing.prefix(20).joined(separator: ", ").abridged
            _ = fail(
                "MISSING_ENUM_SYMBOLS", "\(wanted.title) in \(options.reader) lacks \(list)",
                remedy: options.readerIsNew
                    ? "keep all symbols, or give the enum a \"default\""
                    : "first register a version in which the enum has a \"default\"")
        }
        return .enumeration(written: written, symbols: symbols)
    }

    private mutating func compareMeanings(_ written: AvroType, _ wanted: AvroType) {
        guard let old = written.logical, let new = wanted.logical, new.places(gainedFrom: old) != 0
        else { return }
        _ = fail(
            "LOGICAL_TYPE_CHANGED",
            "\(options.writer) has \(old.title), which \(options.reader) may misread as \(new.title)",
            remedy: "add a field with a new name instead", isWarning: true)
    }

    /// Notes a problem of the current pair, and returns the step that reports it to a reader.
    private mutating func fail(
        _ rule: String, at field: String? = nil, _ message: String, remedy: String,
        isWarning: Bool = false
    ) -> Step {
        if (isWarning ? warnings : problems.count - warnings) < budget.limits.problems {
            if isWarning { warnings += 1 }
            problems.append(
                CompatibilityProblem(
                    rule, at: path(to: field), message, remedy: remedy, isWarning: isWarning))
        }
        return .failure(message)
    }

    private func path(to field: String?) -> String {
        var (names, number) = (field.map { [$0] } ?? [], current)
        while number >= 0, names.count < 20 {
            if let name = pairs[number].field { names.append(name) }
            number = pairs[number].parent
        }
        return (number > 0 ? "/..." : "") + names.reversed().map { "/\($0.abridged)" }.joined()
    }
}
