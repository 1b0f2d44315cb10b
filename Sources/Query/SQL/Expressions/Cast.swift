internal import ApusPrimitives
internal import ApusTime

extension SQLType {
    func cast(_ value: SQLValue) throws(Failure) -> SQLValue {
        if value.isNull { return .null }
        guard let result = try convert(value) else {
            throw Failure("\(value.sample) cannot be cast to \(self)")
        }
        return result
    }

    /// Gives a computed number this type's range and scale.
    func fit(_ number: SQLValue) throws(Failure) -> SQLValue {
        if number.isNull { return .null }
        guard let result = try convert(number) else { throw .overflow }
        return result
    }

    private func convert(_ value: SQLValue) throws(Failure) -> SQLValue? {
        let text = value.string?.trimmed
        switch self {
        case .string: return try .text(value.description)
        case .boolean:
            return (value.boolean ?? text.flatMap { Bool($0.lowercased()) }).map(SQLValue.boolean)
        case .int, .bigint:
            let number = text == nil ? Self.truncated(value) : text.flatMap { Int64($0) }
            return number.flatMap {
                self == .bigint || Int32(exactly: $0) != nil ? .integer($0) : nil
            }
        case .double:
            return (value.double ?? text.flatMap { $0.utf8.contains(0) ? nil : Double($0) }).map(
                SQLValue.double)
        case .decimal(let precision, let scale):
            let number =
                value.exact
                ?? (text ?? value.double?.description).flatMap { Self.decimal($0, scale: scale) }
            guard let rounded = number?.rounded(to: scale, .nearest),
                rounded.hasAtMost(digits: precision)
            else { return nil }
            return .decimal(rounded)
        case .bytes:
            if case .bytes = value { return value }
            return text.flatMap { Base64.decode($0) }.map(SQLValue.bytes)
        case .array, .map, .structure: return try convertParts(of: value)
        case .timestamp: return .timestamp(try value.instant())
        case .date: return .date(try value.instant().floorDivided(by: millisecondsInDay).quotient)
        case .time:
            if case .time = value { return value }
            let dated = text.flatMap { CivilTime.parse("1970-01-01T" + $0) }.map(SQLValue.timestamp)
            let instant = try (dated ?? value).instant()
            return .time(instant.floorDivided(by: millisecondsInDay).remainder)
        }
    }

    private func convertParts(of value: SQLValue) throws(Failure) -> SQLValue? {
        switch (self, value) {
        case (.array(let part), .array), (.map(let part), .object):
            return try value.mapParts(part.cast)
        case (.structure(let fields), .object(let members)):
            let names = members.map(\.name)
            return .object(
                try fields.map { field throws(Failure) in
                    let found = Name(field.name).index(in: names).map { members[$0].value }
                    return SQLMember(field.name, try field.type.cast(found ?? .null))
                })
        default: return nil
        }
    }

    /// A tiny number has too many places, but is zero at any usual scale.
    private static func decimal(_ text: String, scale: Int) -> SQLDecimal? {
        SQLDecimal(text)
            ?? Double(text).flatMap { abs($0) < 1e-20 && scale < 20 ? SQLDecimal(0) : nil }
    }

    private static func truncated(_ value: SQLValue) -> Int64? {
        switch value {
        case .integer(let number), .timestamp(let number): number
        case .bytes(let bytes) where bytes.count == 4 || bytes.count == 8:
            // As Java's serializers write it.
            bytes.dropFirst().reduce(Int64(Int8(bitPattern: bytes[0]))) { $0 &<< 8 | Int64($1) }
        case .double(let number): Int64(exactly: number.rounded(.towardZero))
        case .decimal(let number): number.rounded(to: 0, .towardZero)?.integer
        default: Instant(value)?.milliseconds
        }
    }
}

extension SQLValue {
    /// Changes each element of an array, or each value of a map. The result is bounded, since parts can grow.
    func mapParts(_ change: (SQLValue) throws(Failure) -> SQLValue) throws(Failure) -> SQLValue {
        var bytes = 0
        func changed(_ part: SQLValue) throws(Failure) -> SQLValue {
            let result = try change(part)
            bytes += result.weight
            if bytes > 2 * Self.longestText {
                throw Failure("the result would have more than 32 MiB")
            }
            return result
        }
        guard case .object(let members) = self else { return .array(try elements().map(changed)) }
        return .object(
            try members.map { member throws(Failure) in
                SQLMember(member.name, try changed(member.value))
            })
    }
}

extension String {
    /// Without spaces and control characters at its ends.
    var trimmed: String {
        var bytes = utf8.drop { $0 <= 0x20 }
        while let last = bytes.last, last <= 0x20 { bytes = bytes.dropLast() }
        return String(decoding: bytes, as: UTF8.self)
    }
}
