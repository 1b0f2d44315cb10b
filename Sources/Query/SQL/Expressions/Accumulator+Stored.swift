internal import ApusPrimitives

/// For persistent queries, in which the order of arrival says which value is later.
extension Accumulator {
    init(from reader: inout ByteReader) throws(DecodeError) {
        (count, value) = (try reader.readVarlong(), try PackedValues.read(from: &reader))
        guard case let entryCount = try PackedValues.count(from: &reader), entryCount > 0 else {
            return
        }
        let entries = Entries()
        for _ in 0..<entryCount {
            let before = reader.remaining
            let value = try PackedValues.read(from: &reader)
            entries.bytes += before - reader.remaining
            let times = try reader.readVarlong()
            entries.values.append(value)
            if times > 0 { entries.counts[value] = times }
        }
        self.entries = entries
    }

    func write(to writer: inout ByteWriter) {
        writer.writeVarlong(count)
        PackedValues.write(value, to: &writer)
        guard let entries else { return writer.writeVarlong(0) }
        writer.writeVarlong(Int64(entries.values.count))
        for value in entries.values {
            PackedValues.write(value, to: &writer)
            writer.writeVarlong(entries.counts[value] ?? 0)
        }
    }

    /// Takes one occurrence of a value out of a list or a histogram, if it has one.
    mutating func removeEntry(_ old: SQLValue) {
        guard let entries, let index = entries.values.lastIndex(of: old) else { return }
        if let times = entries.counts[old], times > 1 {
            entries.counts[old] = times - 1
            return
        }
        entries.counts[old] = nil
        entries.bytes -= PackedValues.pack(CollectionOfOne(entries.values.remove(at: index))).count
    }

    /// Takes in the stored state of a later session. If it throws, it has taken in all that there is room for.
    mutating func merge(_ later: Accumulator, as call: AggregateCall) throws(Failure) {
        if let theirs = later.entries {
            var failure: Failure?
            for value in theirs.values {
                do throws(Failure) { _ = try add(value, to: call, from: origin) } catch {
                    failure = error
                }
                entries?.counts[value]? &+= (theirs.counts[value] ?? 1) - 1
            }
            if let failure { throw failure }
        } else if later.count > 0 || !later.value.isNull {
            let total = count &+ later.count
            _ = try add(later.value, to: call, from: origin)
            count = total
        }
    }
}
