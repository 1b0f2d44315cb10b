package import ApusPrimitives

/// How a reader's schema reads the data of a writer's: what to skip, fill in and widen.
///
/// Building the plan is also the compatibility check. A problem becomes a step that fails, so data
/// that avoids it, for example by using another branch of a union, can still be read.
package struct AvroPlan: Sendable {
    /// What to do for one pair of a writer's and a reader's type. Steps refer to each other by index.
    enum Step: Sendable {
        case scalar(written: AvroType, wanted: AvroType)
        /// For each of the writer's symbols, the reader's.
        case enumeration(written: AvroType, symbols: [Int?])
        case collection(AvroType.Kind, element: Int)
        case record(RecordStep)
        /// A step for each of the writer's branches.
        case fromUnion([Int])
        case intoUnion(branch: Int, step: Int)
        case failure(String)
    }

    final class RecordStep: Sendable {
        let written: AvroType
        /// For each of the writer's fields; nil for one that is skipped.
        let targets: [(position: Int, step: Int)?]
        /// For each of the reader's fields: its default if the writer lacks it, and otherwise null.
        let template: [AvroValue]

        init(written: AvroType, targets: [(position: Int, step: Int)?], template: [AvroValue]) {
            (self.written, self.targets, self.template) = (written, targets, template)
        }
    }

    private let writer: AvroSchema
    /// The first is that of the two root types.
    private let steps: [Step]
    package let problems: [CompatibilityProblem]

    package init(
        reader: AvroSchema, writer: AvroSchema, options: CompatibilityOptions,
        budget: inout SchemaBudget
    ) throws(SchemaError) {
        var planner = AvroPlanner(reader: reader, writer: writer, options: options, budget: budget)
        defer { budget = planner.budget }
        steps = try planner.plan()
        (self.writer, problems) = (writer, planner.problems)
    }

    /// The writer's data as a value of the reader's root type. Throws unless it uses every byte.
    package func read(_ data: Bytes, _ limits: SchemaLimits) throws(SchemaError) -> AvroValue {
        var input = AvroReader(data, writtenWith: writer, SchemaBudget(limits))
        return try input.whole { input throws(SchemaError) in try read(0, &input, depth: 0) }
    }

    private func read(_ step: Int, _ input: inout AvroReader, depth: Int) throws(SchemaError)
        -> AvroValue
    {
        var step = step
        if case .fromUnion(let branches) = steps[step] {
            step = branches[try input.position(among: branches.count, "branch of the union")]
        }
        guard case .intoUnion(let branch, let inner) = steps[step] else {
            return try readBranch(step, &input, depth: depth)
        }
        return .union(branch: branch, try readBranch(inner, &input, depth: depth))
    }

    private func readBranch(_ step: Int, _ input: inout AvroReader, depth: Int) throws(SchemaError)
        -> AvroValue
    {
        switch steps[step] {
        case .collection(let kind, let element):
            return try input.collection(kind, depth: depth + 1) { input throws(SchemaError) in
                try read(element, &input, depth: depth + 1)
            }
        case .record(let record): return try read(record, &input, depth: depth + 1)
        case let leaf: return try Self.read(leaf: leaf, &input)
        }
    }

    private func read(_ record: RecordStep, _ input: inout AvroReader, depth: Int)
        throws(SchemaError) -> AvroValue
    {
        try input.expect(values: record.targets.count, depth: depth)
        try input.budget.spend(record.template.count)
        var values = record.template
        for field in record.targets.indices {
            do {
                if let (position, step) = record.targets[field] {
                    values[position] = try read(step, &input, depth: depth)
                } else {
                    _ = try input.value(of: record.written.parts.fields[field].type, depth: depth)
                }
            } catch {
                throw error.within(record.written.parts.fields[field].name)
            }
        }
        return .record(values)
    }

    private static func read(leaf: Step, _ input: inout AvroReader) throws(SchemaError) -> AvroValue
    {
        switch leaf {
        case .scalar(let written, let wanted):
            return try convert(input.scalar(written), from: written, to: wanted)
        case .enumeration(let written, let symbols):
            let position = try input.position(among: symbols.count, "symbol of the enum")
            if let symbol = symbols[position] { return .symbol(symbol) }
            let name = written.parts.symbols[position].abridged
            throw SchemaError(
                .invalidData, "the reader's enum has no symbol \(name), and no default")
        case .failure(let message): throw SchemaError(.invalidData, message)
        case .collection, .record, .fromUnion, .intoUnion:
            preconditionFailure("a union's branch is not a union, and the others are not leaves")
        }
    }

    /// Widens a value, and converts it to the reader's unit or scale.
    private static func convert(_ value: AvroValue, from written: AvroType, to wanted: AvroType)
        throws(SchemaError) -> AvroValue
    {
        let places = written.logical.flatMap { wanted.logical?.places(gainedFrom: $0) } ?? 0
        if places != 0 { return try rescale(value, by: places, from: written, to: wanted) }
        switch (value, wanted.kind) {
        case (.integer(let number), .float): return .float(Float(number))
        case (.integer(let number), .double): return .double(Double(number))
        case (.float(let number), .double): return .double(Double(number))
        case (.string(let text), .bytes): return .bytes(Bytes(text))
        case (.bytes(let bytes), .string):
            guard let text = bytes.text else {
                throw SchemaError(.invalidData, "the bytes are not UTF-8, so they are not a string")
            }
            return .string(text)
        default: return value
        }
    }

    private static func rescale(
        _ value: AvroValue, by places: Int, from written: AvroType, to wanted: AvroType
    ) throws(SchemaError) -> AvroValue {
        if case .integer(let number) = value,
            let result = Int128(number).shifted(byPlaces: places).flatMap({ Int64(exactly: $0) })
        {
            return .integer(result)
        }
        if case .bytes(let bytes) = value,
            let result = AvroDecimal(bytes, of: written)?.bytes(as: wanted)
        {
            return .bytes(result)
        }
        throw SchemaError(.invalidData, "the value does not fit \(wanted.logical?.title ?? "")")
    }
}
