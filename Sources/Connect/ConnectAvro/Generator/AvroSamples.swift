internal import ApusConnectData
internal import ApusJSONText
internal import ApusPatterns
internal import ApusPrimitives
internal import ApusSchemas

/// Plans random values of an Avro schema, by the `arg.properties` of its types.
struct AvroSamples {
    private static let property = "arg.properties"
    private static let known = [
        "options", "range", "iteration", "regex", "length", "prefix", "suffix", "odds", "keys",
    ]
    private static let usualLengths = 8...15
    /// The years 2020 to 2029, as days since 1970.
    private static let usualDays: ClosedRange<Int64> = 18_262...21_914
    private static let uuid =
        "[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}"

    private let avro: AvroSchema
    private let skipped: Int64
    private var budget = SchemaBudget()
    /// A named type has one plan, so that its iterations go on through all its uses.
    private var planned: [AvroSchema.Index: Sample<AvroValue>] = [:]
    /// Sentences on properties that have no effect.
    private(set) var remarks: [String] = []

    /// - Precondition: `AvroToConnect` takes the schema, so it is not recursive and its depth is bounded.
    /// - Parameter skipped: how many records were made before.
    init(_ avro: AvroSchema, after skipped: Int64) {
        self.avro = avro
        self.skipped = skipped
    }

    mutating func sample(of index: AvroSchema.Index) throws -> Sample<AvroValue> {
        if let known = planned[index] { return known }
        let properties = try properties(avro[index].parts.notes.properties[Self.property])
        let draw =
            try options(properties) { try avro.value(of: $0, as: index, budget: &budget) }
            ?? drawn(avro[index], properties)
        let sample: Sample<AvroValue> = { dice in
            try dice.spend(1)
            return try draw(&dice)
        }
        planned[index] = sample
        return sample
    }

    private mutating func properties(_ json: JSONValue?) throws -> JSONMembers {
        guard let members = (json ?? [:]).members else { throw invalid("an object is expected") }
        for name in members.names where !Self.known.contains(name) {
            remarks.append("'\(name.abridged)' has no effect in \(Self.property)")
        }
        return members
    }

    private mutating func drawn(_ type: AvroType, _ properties: JSONMembers) throws -> Sample<
        AvroValue
    > {
        let numbers = NumberSamples(properties: properties, skipped: skipped)
        switch type.kind {
        case .null: return { _ in .null }
        case .boolean: return try Self.booleans(numbers)
        case .int, .long:
            let next = try numbers.integers(
                within: Self.limits(of: type), usual: Self.usual(of: type))
            return { .integer(try next(&$0)) }
        case .float:
            let next = try numbers.fractions(upTo: Double(Float.greatestFiniteMagnitude))
            return { .float(Float(try next(&$0))) }
        case .double:
            let next = try numbers.fractions(upTo: .greatestFiniteMagnitude)
            return { .double(try next(&$0)) }
        case .string:
            let next = try texts(properties, pattern: type.logical == .uuid ? Self.uuid : nil)
            return { .string(try next(&$0)) }
        case .bytes, .fixed: return try Self.bytes(type, numbers)
        case .enumeration:
            let count = type.parts.symbols.count
            guard count > 0 else { throw ConnectError(.settings, "\(type.title) has no symbol") }
            return { .symbol(try $0.below(count)) }
        case .union:
            let branches = try type.parts.children.map { try sample(of: $0) }
            if branches.isEmpty { throw ConnectError(.settings, "a union has no branch") }
            return { dice in
                let branch = try dice.below(branches.count)
                return .union(branch: branch, try branches[branch](&dice))
            }
        case .record: return try record(type)
        case .array, .map: return try collection(type, properties)
        }
    }

    private mutating func record(_ type: AvroType) throws -> Sample<AvroValue> {
        let fields = try type.parts.fields.map { field in
            if field.notes.properties[Self.property] != nil {
                remarks.append(
                    "the \(Self.property) of the field \(field.name.abridged) have no effect; move them into its type"
                )
            }
            return try naming(field.name) { try sample(of: field.type) }
        }
        return { dice in .record(try fields.map { try $0(&dice) }) }
    }

    private mutating func collection(_ type: AvroType, _ properties: JSONMembers) throws -> Sample<
        AvroValue
    > {
        let lengths = try Self.lengths(properties) ?? Self.usualLengths
        let element = try sample(of: type.element)
        if type.kind == .array {
            return { dice in
                .array(try (0..<dice.length(in: lengths)).map { _ in try element(&dice) })
            }
        }
        let keys = try self.properties(properties["keys"])
        let listed = try options(keys) { json in
            guard let text = json.text else { throw invalid("a key must be a string") }
            return text
        }
        let key = try listed ?? texts(keys, pattern: nil)
        return { dice in
            var seen: Set<ExactString> = []
            let entries = try (0..<dice.length(in: lengths)).map { _ in
                (key: try key(&dice), value: try element(&dice))
            }
            return .map(entries.filter { seen.insert($0.key).inserted })
        }
    }

    // MARK: Scalars

    private func texts(_ properties: JSONMembers, pattern preset: String?) throws -> Sample<String>
    {
        func text(_ name: String) throws -> String? {
            if let json = properties[name], json.text == nil {
                throw invalid("\(name) must be a string")
            }
            return properties[name]?.text
        }
        let prefix = try text("prefix") ?? ""
        let suffix = try text("suffix") ?? ""
        let middle: Sample<String>
        if properties["iteration"] != nil {
            let next = try NumberSamples(properties: properties, skipped: skipped).integers(
                within: .min ... .max)
            middle = { String(try next(&$0)) }
        } else {
            let pattern = try text("regex") ?? preset
            let repeats = try Self.lengths(properties) ?? (pattern == nil ? Self.usualLengths : nil)
            let sampler: PatternSampler
            do { sampler = try PatternSampler(pattern ?? "[A-Za-z0-9]*", repeats: repeats) } catch {
                throw invalid("the regex is not supported: \(error)")
            }
            middle = { dice in try sampler.sample { try dice.below($0) } }
        }
        return { dice in
            try dice.spend(prefix.utf8.count + suffix.utf8.count)
            return try prefix + middle(&dice) + suffix
        }
    }

    private static func booleans(_ numbers: NumberSamples) throws -> Sample<AvroValue> {
        if numbers.properties["iteration"] != nil {
            guard let start = try numbers.member("start", of: "iteration")?.flag else {
                throw invalid("iteration needs true or false as its start")
            }
            return numbers.counting { .boolean(start == $0.isMultiple(of: 2)) }
        }
        guard let odds = (numbers.properties["odds"] ?? .number("0.5")).double, 0...1 ~= odds else {
            throw invalid("odds must be a number from 0 to 1")
        }
        return { .boolean(try $0.fraction() < odds) }
    }

    private static func bytes(_ type: AvroType, _ numbers: NumberSamples) throws -> Sample<
        AvroValue
    > {
        let size = type.kind == .fixed ? type.parts.size : nil
        guard case .decimal(let precision, let scale)? = type.logical else {
            let lengths = try size.map { $0...$0 } ?? lengths(numbers.properties) ?? usualLengths
            return { dice in
                let count = try dice.length(in: lengths)
                return .bytes(Bytes(try (0..<count).map { _ in UInt8(try dice.below(256)) }))
            }
        }
        let largest = Int64(String(repeating: "9", count: min(precision, 18))) ?? 9
        let next = try numbers.integers(
            within: -largest...largest, usual: 0...largest, scale: scale)
        return { dice in
            try dice.spend(size ?? 0)
            let short = BigDecimal(String(try next(&dice)).utf8)?.unscaled
            guard let bytes = short?.signExtended(to: size ?? short?.count ?? 0) else {
                throw ConnectError(.failure, "\(type.title) is too short for its precision")
            }
            return .bytes(bytes)
        }
    }

    private static func limits(of type: AvroType) -> ClosedRange<Int64> {
        if type.kind == .long { return .min ... .max }
        let stated = type.parts.notes.properties["connect.type"]?.text
        let all = Int64(Int32.min)...Int64(Int32.max)
        return stated.flatMap(ConnectSchema.Kind.init)?.range?.clamped(to: all) ?? all
    }

    /// Times that a database takes.
    private static func usual(of type: AvroType) -> ClosedRange<Int64>? {
        func day(_ digits: Int) -> Int64 { (0..<digits).reduce(86_400) { units, _ in units * 10 } }
        switch type.logical {
        case .date?: return usualDays
        case .time(let digits)?: return 0...day(digits) - 1
        case .timestamp(let digits, _)?:
            return usualDays.lowerBound * day(digits)...usualDays.upperBound * day(digits)
        default: return nil
        }
    }

    /// A stated maximum is never reached.
    private static func lengths(_ properties: JSONMembers) throws -> ClosedRange<Int>? {
        guard let json = properties["length"] else { return nil }
        let allowed = 0..<Dice.mostThrows
        if let length = json.int, allowed ~= length { return length...length }
        guard json.members != nil, let minimum = (json["min"] ?? 0).int, allowed ~= minimum,
            let end = (json["max"] ?? .integer(minimum + 16)).int, minimum < end, allowed ~= end
        else {
            throw invalid(
                "length must be a number below \(Dice.mostThrows), or have a min below its max")
        }
        return minimum...end - 1
    }
}

/// Picks one of the `options`; nil if there are none.
private func options<Value>(_ properties: JSONMembers, _ read: (JSONValue) throws -> Value) throws
    -> Sample<Value>?
{
    guard let json = properties["options"] else { return nil }
    guard let elements = json.elements, !elements.isEmpty else {
        throw invalid("options must be an array with values; a file of options is not supported")
    }
    let values = try elements.map { element in
        do { return (value: try read(element), size: element.bytes().count) } catch let error
            as SchemaError
        {
            throw invalid("an option does not fit: \(error)")
        }
    }
    return { dice in
        let chosen = values[try dice.below(values.count)]
        try dice.spend(chosen.size)
        return chosen.value
    }
}

extension Dice {
    /// It spends the length too, so that no memory is reserved for one that is too large.
    fileprivate mutating func length(in range: ClosedRange<Int>) throws -> Int {
        let length = range.lowerBound + (try below(range.count))
        try spend(length)
        return length
    }
}
