internal import ApusPrimitives

/// Casts between declared types. They are fewer than those of `cast`, and read and write text as ksqlDB does.
extension SQLType {
    typealias Conversion = (SQLValue) throws(Failure) -> SQLValue

    func conversion(to target: SQLType, at place: TextPlace) throws(SQLError) -> Conversion {
        if self == target { return { $0 } }
        if self == .string, target == .interval { return Coercion.interval.apply }
        guard let convert = try partConversion(to: target, at: place) ?? wholeConversion(to: target)
        else {
            throw .unsupported(
                "a cast from \(self) to \(target)", at: place,
                function(giving: target).map { "use \($0)" } ?? "")
        }
        return { value throws(Failure) in value.isNull ? .null : try convert(value) }
    }

    /// What to suggest if there is no cast.
    func function(giving target: SQLType) -> String? {
        switch (self, target) {
        case (.int, .timestamp), (.bigint, .timestamp): "FROM_UNIXTIME"
        case (.timestamp, .bigint): "UNIX_TIMESTAMP"
        case (.int, .date): "FROM_DAYS"
        case (.date, .int): "UNIX_DATE"
        case (_, .string): "TO_JSON_STRING"
        default: nil
        }
    }

    private func partConversion(to target: SQLType, at place: TextPlace) throws(SQLError)
        -> Conversion?
    {
        switch (self, target) {
        case (.array(let own), .array(let other)), (.map(let own), .map(let other)):
            let convert = try own.conversion(to: other, at: place)
            return { value throws(Failure) in
                // Each part may gain many members.
                var bytes = 0
                return try value.mapParts { part throws(Failure) in
                    let result = try convert(part)
                    bytes += result.weight
                    if bytes > WorkBudget.mostBytes { throw WorkBudget.failure }
                    return result
                }
            }
        case (.interval, _), (_, .interval): return nil
        case (.structure(let own), .structure(let fields)):
            var steps: [(from: Int, to: Int, convert: Conversion)] = []
            for case (let to, let from?) in own.indexes(of: fields).enumerated() {
                steps.append(
                    (from, to, try own[from].type.conversion(to: fields[to].type, at: place)))
            }
            return { [steps] value throws(Failure) in
                guard case .object(let members) = value, members.count == own.count else {
                    throw .expected("a \(self)", value)
                }
                var result = fields.map { SQLMember($0.name, .null) }
                for step in steps {
                    result[step.to].value = try step.convert(members[step.from].value)
                }
                return .object(result)
            }
        default: return nil
        }
    }

    private func wholeConversion(to target: SQLType) -> Conversion? {
        switch (self, target) {
        case (_, .string) where isTemporal || hasOnlyPlainText:
            return { value throws(Failure) in try .text(javaText(of: value)) }
        case (.string, _) where target.innerTypes == nil: return target.read
        case (.double, .decimal(let precision, _)):
            return { value throws(Failure) in
                try target.cast(
                    SQLDecimal(value.number(), digits: precision).map(SQLValue.decimal) ?? value)
            }
        case (.timestamp, .date), (.timestamp, .time), (.date, .timestamp): return target.cast
        default:
            guard isNumber, target.isNumber else { return nil }
            return target.cast
        }
    }

    private func read(_ value: SQLValue) throws(Failure) -> SQLValue {
        let text = try value.text().trimmed
        if self == .boolean { return .boolean(text.truth ?? false) }
        if self == .timestamp { return try value.exactTimestamp() }
        let result = try cast(value)
        if case .double(let number) = result, !number.isFinite {
            throw .expected("a finite number", value)
        }
        if self == .date, text.utf8.count > 10 { throw .expected("a date without a time", value) }
        return result
    }

    private var hasOnlyPlainText: Bool {
        innerTypes?.allSatisfy(\.hasOnlyPlainText) ?? hasPlainText
    }

    /// Such as `[1, 2]`, `{a=1, b=2}` or `Struct{A=1,B=2}`.
    func javaText(of value: SQLValue) -> String {
        switch (self, value) {
        case (.array(let type), .array(let elements)):
            return "[\(elements.map(type.javaText).joined(separator: ", "))]"
        case (.map(let type), .object(let members)):
            let entries = members.map { "\($0.name)=\(type.javaText(of: $0.value))" }
            return "{\(entries.joined(separator: ", "))}"
        case (.interval, _): return value.description
        case (.structure(let fields), .object(let members)):
            let entries = zip(fields, members).filter { !$1.value.isNull }.map {
                "\($0.name)=\($0.type.javaText(of: $1.value))"
            }
            return "Struct{\(entries.joined(separator: ","))}"
        default: return value.javaText
        }
    }
}

extension SQLValue {
    /// As `description`, but with doubles such as `1.0E7` and times such as `10:30`.
    var javaText: String {
        switch self {
        case .time(let time): return String(description.prefix(time / 1000 % 60 == 0 ? 5 : 8))
        case .double(let number)
        where number.isFinite && number != 0 && !(1e-3..<1e7).contains(abs(number)):
            let halves = abs(number).description.split(separator: "e")
            let all = halves[0].filter { $0 != "." }
            var digits = all.drop { $0 == "0" }
            let point = halves[0].prefix { $0 != "." }.count - (all.count - digits.count)
            let exponent = halves.dropFirst().first.flatMap { Int($0) } ?? 0
            while digits.last == "0" { digits.removeLast() }
            let fraction = digits.count > 1 ? digits.dropFirst() : "0"
            return "\(number < 0 ? "-" : "")\(digits.prefix(1)).\(fraction)E\(exponent + point - 1)"
        default: return description
        }
    }

    /// As `json`, but with `javaText`, and with members in the order of their names.
    var javaJSON: String {
        switch self {
        case .double(let number) where number.isFinite: return javaText
        case .time: return SQLValue.string(javaText).json
        case .array(let elements): return "[\(elements.map { $0.javaJSON }.joined(separator: ","))]"
        case .object(let members) where Interval(self) == nil && Instant(self) == nil:
            let entries = members.sorted { $0.name.exact < $1.name.exact }.map {
                "\(SQLValue.string($0.name).json):\($0.value.javaJSON)"
            }
            return "{\(entries.joined(separator: ","))}"
        default: return json
        }
    }
}

extension String {
    /// Reads any start of true, yes, false or no.
    var truth: Bool? {
        let start = trimmed.lowercased()
        let index = ["true", "yes", "false", "no"].firstIndex { $0.hasPrefix(start) }
        return start.isEmpty ? nil : index.map { $0 < 2 }
    }
}
