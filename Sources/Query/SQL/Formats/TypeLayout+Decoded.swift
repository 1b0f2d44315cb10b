package import ApusPrimitives

extension TypeLayout {
    /// A value that was decoded with its writer's schema, as the declared type.
    func adapt(_ written: WrittenValue, _ allowance: inout MemberAllowance) throws -> SQLValue {
        if written.isNull { return .null }
        switch (written.content, type) {
        case (_, .structure):
            var values: [SQLValue] = []
            try adapt(written, into: &values, &allowance)
            return structure(of: values)
        case (_, .map): return try map(from: written, &allowance)
        case (.array(let elements), .array):
            return .array(
                try elements.enumerated().map { index, element in
                    try Misfit.within("[\(index + 1)]") {
                        try children[0].adapt(element, &allowance)
                    }
                })
        default:
            guard let value = scalar(from: written) else {
                throw Misfit(written.outline(), as: type)
            }
            return value
        }
    }

    /// A map can also hold the fields of a record, or a union's value under the name of its branch.
    private func map(from written: WrittenValue, _ allowance: inout MemberAllowance) throws
        -> SQLValue
    {
        var entries = written.members
        if let own = written.type, !own.branches.isEmpty,
            own.name != "map" && own.name != "array" || hints?.shape == .union
        {
            entries = [WrittenMember(own.name, written.outsideUnion)]
        }
        guard let entries else { throw Misfit(written.outline(), as: type) }
        // A field of Protobuf that was not sent is not an entry.
        return .map(
            ofEntries: try entries.filter { $0.number == nil || !$0.value.isNull }.map { entry in
                let name = entry.oneof ?? entry.name
                let value = entry.oneof == nil ? entry.value : entry.alone(in: written.type)
                return SQLMember(
                    name,
                    try Misfit.within("['\(SQLValue.string(name).shortened)']") {
                        try children[0].adapt(value, &allowance)
                    })
            })
    }

    /// nil if it cannot be read as the declared type.
    private func scalar(from written: WrittenValue) -> SQLValue? {
        switch (written.content, type) {
        case (.scalar(let value), _): return scalar(from: value)
        case (.binary(let bytes), .bytes), (.uuid(let bytes, _), .bytes): return .bytes(bytes)
        case (.binary(let bytes), .string): return Bytes(bytes).text.map(SQLValue.string)
        case (.uuid(_, let text), .string): return .string(text)
        // As in ksqlDB, it keeps its bits.
        case (.unsigned(let number), .bigint) where !isStrict:
            return .integer(Int64(bitPattern: number))
        case (.unsigned(let number), _) where type != .bytes:
            return ScalarText.value(String(number), as: type)
        case (.fineTime(let number, let units), .timestamp) where isStrict:
            let (whole, rest) = number.floorDivided(by: units)
            return Instant(milliseconds: whole, nanoseconds: rest * (1_000_000 / units)).value
        case (.fineTime(let number, let units), .time),
            (.fineTime(let number, let units), .timestamp):
            return ScalarText.value(number.floorDivided(by: units).quotient, as: type)
        case (.fineTime(let number, _), _): return scalar(from: .integer(number))
        case (.symbol(let name, let number), .string):
            return .string(symbol(name, number, of: written.type))
        case (.symbol(_, let number?), _): return scalar(from: .integer(Int64(number)))
        default: return nil
        }
    }

    /// Protobuf's integers, booleans and enums can be read as one another.
    private func scalar(from value: SQLValue) -> SQLValue? {
        switch (value, type) {
        case (.string, .string), (.double, .double), (.boolean, .boolean), (.bytes, .bytes): value
        case (.string(let text), .bytes): .bytes(Array(text.utf8))
        case (.boolean, .string), (.double, .string): .string(ScalarText.text(of: value))
        case (.boolean(let flag), .int) where !isAvro, (.boolean(let flag), .bigint) where !isAvro:
            .integer(flag ? 1 : 0)
        case (.integer(let number), .boolean) where !isAvro: .boolean(number != 0)
        case (.integer(let number), .double): .double(Double(number))
        case (.integer(let number), .decimal): ScalarText.value(SQLDecimal(number), as: type)
        case (.integer(let number), .string):
            .string(Int32(exactly: number).flatMap { hints?.symbolsByNumber[$0] } ?? String(number))
        case (.integer(let number), _), (.date(let number), _), (.time(let number), _),
            (.timestamp(let number), _):
            type == .string ? .string(String(number)) : ScalarText.value(number, as: type)
        case (.decimal(let number), _): ScalarText.value(number, as: type)
        default: nil
        }
    }

    /// A symbol that the reader's enum lacks keeps its name, unless that enum has a default.
    private func symbol(_ name: String, _ number: Int32?, of written: WrittenType?) -> String {
        guard let hints, hints.describes(written) else { return name }
        if let number { return hints.symbolsByNumber[number] ?? name }
        return hints.symbols.contains(name.exact) ? name : hints.defaultSymbol ?? name
    }
}

extension WrittenValue {
    /// The value of a union, as if its branch were the whole type.
    var outsideUnion: WrittenValue {
        WrittenValue(content, of: type.map { WrittenType($0.name, aliases: $0.aliases) })
    }
}

extension WrittenMember {
    /// The struct of a `oneof` in which this field is set.
    func alone(in message: WrittenType?) -> WrittenValue {
        var field = self
        field.oneof = nil
        return WrittenValue(.record([field]), of: message)
    }
}

extension SQLValue {
    /// The JSON that a registry has decoded for queries.
    package static func decoded(json: Bytes, isTyped: Bool) -> SQLValue? {
        MemberScanner.parse(json, isTyped: isTyped)
    }

    /// A key that comes twice keeps its last value.
    static func map(ofEntries entries: [SQLMember]) -> SQLValue {
        var seen = Set<ExactString>(minimumCapacity: entries.count)
        return .object(entries.reversed().filter { seen.insert($0.name.exact).inserted }.reversed())
    }
}
