package import ApusPrimitives

extension TypeLayout {
    /// A value that was decoded with its writer's schema, as the declared type.
    func adapt(_ value: SQLValue, _ allowance: inout MemberAllowance) throws -> SQLValue {
        let value = value.resolvingFineTime(as: type)
        var result: SQLValue?
        switch (value, type) {
        case (.null, _), (.string, .string), (.double, .double), (.boolean, .boolean),
            (.bytes, .bytes):
            return value
        case (.integer(let number), _), (.date(let number), _), (.time(let number), _),
            (.timestamp(let number), _):
            result =
                ScalarText.value(number, as: type)
                ?? (type == .string ? .string(String(number)) : nil)
        case (.boolean, .string), (.double, .string): return .string(ScalarText.text(of: value))
        case (.decimal(let number), _): result = ScalarText.value(number, as: type)
        case (.array(let elements), .array):
            return .array(
                try elements.enumerated().map { index, element in
                    try Misfit.within("[\(index + 1)]") {
                        try children[0].adapt(element, &allowance)
                    }
                })
        case (.object(var entries), .map):
            for (index, entry) in entries.enumerated() {
                entries[index].value = try Misfit.within(
                    "['\(SQLValue.string(entry.name).shortened)']"
                ) {
                    try children[0].adapt(entry.value, &allowance)
                }
            }
            return .map(ofEntries: entries)
        case (.object(let members), .structure):
            var values: [SQLValue] = []
            try adapt(members, into: &values, &allowance)
            return structure(of: values)
        default: break
        }
        guard let result else { throw Misfit(value, as: type) }
        return result
    }

    /// Appends a value for each field of a struct. A member goes to one field at most.
    func adapt(
        _ members: [SQLMember], into row: inout [SQLValue], _ allowance: inout MemberAllowance
    ) throws {
        try allowance.spend(cost)
        let start = row.count
        row.append(contentsOf: repeatElement(.null, count: fields.count))
        for member in members {
            var position: Int?
            match(member.name) { if $1 || position == nil { position = $0 } }
            guard let position else { continue }
            row[start + position] = try Misfit.within("->\(fields[position].name)") {
                try children[position].adapt(member.value, &allowance)
            }
        }
    }
}

extension SQLValue {
    /// The JSON that a registry has decoded for queries.
    package static func decoded(json: Bytes, isTyped: Bool) -> SQLValue? {
        MemberScanner.parse(json, isTyped: isTyped)
    }

    /// A decoded time in units below milliseconds. It has both readings, in an array that no schema can give.
    package static func fineTime(_ number: Int64, perMillisecond units: Int64) -> SQLValue {
        .array([.timestamp(number.floorDivided(by: units).quotient), .integer(number)])
    }

    fileprivate func resolvingFineTime(as type: SQLType) -> SQLValue {
        guard case .array(let readings) = self, readings.count == 2,
            case (.timestamp, .integer) = (readings[0], readings[1])
        else { return self }
        return readings[type == .time || type == .timestamp ? 0 : 1]
    }

    /// A key that comes twice keeps its last value.
    static func map(ofEntries entries: [SQLMember]) -> SQLValue {
        var seen = Set<ExactString>(minimumCapacity: entries.count)
        return .object(entries.reversed().filter { seen.insert($0.name.exact).inserted }.reversed())
    }
}
