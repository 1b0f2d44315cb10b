package import ApusPrimitives

/// Values as persistent queries keep them, in their state and between their stages. This layout is stored.
///
/// Each value is a byte for its kind, and its content. Numbers and lengths are Kafka's varlongs.
package enum PackedValues {
    private enum Tag: UInt8 {
        case null, no, yes, integer, double, decimal, string, bytes, date, time, timestamp, array,
            object
    }

    /// A declared type and an expression can each add their levels.
    private static let mostLevels = 256

    /// - Parameter asKey: whether equal values of one type must have equal bytes.
    package static func pack(_ values: some Sequence<SQLValue>, asKey: Bool = false) -> Bytes {
        var writer = ByteWriter(capacity: 64)
        for value in values { write(value, asKey: asKey, to: &writer) }
        return writer.finish()
    }

    package static func unpack(_ bytes: Bytes) throws(DecodeError) -> [SQLValue] {
        var (reader, values) = (ByteReader(bytes), [SQLValue]())
        values.reserveCapacity(8)
        while reader.remaining > 0 { values.append(try read(from: &reader)) }
        return values
    }

    static func write(_ value: SQLValue, asKey: Bool = false, to writer: inout ByteWriter) {
        func put(_ tag: Tag, _ number: some BinaryInteger) {
            writer.write(tag.rawValue)
            writer.writeVarlong(Int64(number))
        }
        switch value {
        case .null: writer.write(Tag.null.rawValue)
        case .boolean(let flag): writer.write((flag ? Tag.yes : .no).rawValue)
        case .integer(let number): put(.integer, number)
        case .date(let number): put(.date, number)
        case .time(let number): put(.time, number)
        case .timestamp(let number): put(.timestamp, number)
        case .double(let number):
            writer.write(Tag.double.rawValue)
            writer.write(number.isNaN ? .nan : asKey && number == 0 ? 0 : number)
        case .decimal(let number):
            put(.decimal, number.scale)
            writer.writeVarlong(Int64(truncatingIfNeeded: number.unscaled >> 64))
            writer.writeVarlong(Int64(truncatingIfNeeded: number.unscaled))
        case .string(var text):
            put(.string, text.utf8.count)
            // Safe: the memory is copied within the closure.
            text.withUTF8 { unsafe writer.write(raw: UnsafeRawBufferPointer($0)) }
        case .bytes(let bytes):
            put(.bytes, bytes.count)
            writer.write(raw: Bytes(bytes))
        case .array(let elements):
            put(.array, elements.count)
            for element in elements { write(element, asKey: asKey, to: &writer) }
        case .object(let members):
            put(.object, members.count)
            for member in members {
                write(.string(member.name), to: &writer)
                write(member.value, asKey: asKey, to: &writer)
            }
        }
    }

    static func read(from reader: inout ByteReader, level: Int = 0) throws(DecodeError) -> SQLValue
    {
        guard level < mostLevels, let tag = Tag(rawValue: try reader.readInteger(UInt8.self)) else {
            throw damage
        }
        switch tag {
        case .null: return .null
        case .no, .yes: return .boolean(tag == .yes)
        case .integer: return .integer(try reader.readVarlong())
        case .date: return .date(try reader.readVarlong())
        case .time: return .time(try reader.readVarlong())
        case .timestamp: return .timestamp(try reader.readVarlong())
        case .double: return .double(try reader.readFloat64())
        case .decimal:
            let (scale, high, low) = try (
                reader.readVarlong(), reader.readVarlong(), reader.readVarlong()
            )
            let unscaled = Int128(high) << 64 | Int128(UInt64(bitPattern: low))
            guard let number = SQLDecimal(unscaled: unscaled, scale: Int(scale)) else {
                throw damage
            }
            return .decimal(number)
        case .string: return .string(try reader.readText(count: count(from: &reader)))
        case .bytes: return .bytes(try reader.readBytes(count: count(from: &reader)).array)
        case .array:
            var elements: [SQLValue] = []
            for _ in 0..<(try count(from: &reader)) {
                elements.append(try read(from: &reader, level: level + 1))
            }
            return .array(elements)
        case .object:
            var members: [SQLMember] = []
            for _ in 0..<(try count(from: &reader)) {
                guard let name = try read(from: &reader, level: level + 1).string else {
                    throw damage
                }
                members.append(SQLMember(name, try read(from: &reader, level: level + 1)))
            }
            return .object(members)
        }
    }

    static func count(from reader: inout ByteReader) throws(DecodeError) -> Int {
        let count = Int(try reader.readVarlong())
        guard (0...reader.remaining).contains(count) else { throw damage }
        return count
    }

    static var damage: DecodeError {
        DecodeError(.invalid("these are not the values of this query"), at: 0)
    }
}
