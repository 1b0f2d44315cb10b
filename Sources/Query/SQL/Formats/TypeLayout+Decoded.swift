internal import ApusPrimitives

extension TypeLayout {
    /// A value that was decoded with its writer's schema, as the declared type.
    func adapt(_ value: SQLValue, _ allowance: inout MemberAllowance) throws -> SQLValue {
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
        try allowance.spend(fields.count)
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
    /// A key that comes twice keeps its last value.
    static func map(ofEntries entries: [SQLMember]) -> SQLValue {
        var seen = Set<ExactString>(minimumCapacity: entries.count)
        return .object(entries.reversed().filter { seen.insert($0.name.exact).inserted }.reversed())
    }
}
