internal import ApusJSONText
internal import ApusPrimitives

/// Fills a row's slots from the records of one source.
struct RecordReader {
    /// A member that the query names.
    private struct Wanted {
        let name: Bytes
        let isQuoted: Bool
        let slot: Int
    }

    /// So many records lend their members' names to suggestions.
    private static let sampledRecords = WantedMembers.sampledValues

    let topic: String
    let slots: [Int]
    private let others: [Field]
    private let wanted: [Wanted]
    private var members: [MemberScanner.Member] = []
    /// At the indexes of `wanted`: whether a record had it.
    private var wasFound: [Bool]
    private(set) var recordCount = 0
    private(set) var sampledNames: Set<ExactString> = []

    init(_ source: Plan.Source) {
        topic = source.scan.topic
        slots = source.fields.map(\.slot)
        others = source.fields.filter { if case .member = $0.kind { false } else { true } }
        wanted = source.fields.compactMap { field in
            guard case .member(let name) = field.kind else { return nil }
            return Wanted(name: Bytes(name.text.text), isQuoted: name.isQuoted, slot: field.slot)
        }
        wasFound = wanted.map { _ in false }
    }

    func hasFound(_ slot: Int) -> Bool { zip(wanted, wasFound).contains { $0.slot == slot && $1 } }

    mutating func read(_ record: SQLRecord, into row: inout Row, _ troubles: Troubles) {
        recordCount += 1
        for field in others { row[field.slot] = value(field.kind, of: record) }
        if wanted.isEmpty {
            if record.problem != nil { noteUnreadable(record, troubles) }
            return
        }
        guard let text = record.value, MemberScanner.scan(text, into: &members) else {
            for member in wanted { row[member.slot] = .null }
            if record.value != nil { noteUnreadable(record, troubles) }
            return
        }
        if recordCount <= Self.sampledRecords { sampleNames(in: text) }
        var isWhole = true
        for index in wanted.indices {
            var value = SQLValue.null
            if let range = find(wanted[index], in: text, record, troubles) {
                wasFound[index] = true
                if let read = MemberScanner.value(
                    at: range, in: text, isTyped: record.isTyped)
                {
                    value = read
                } else {
                    isWhole = false
                }
            }
            row[wanted[index].slot] = value
        }
        if !isWhole { noteUnreadable(record, troubles) }
    }

    private mutating func sampleNames(in text: Bytes) {
        for member in members.prefix(200) where member.name.count < 100 {
            sampledNames.insert(Self.name(at: member.name, in: text).text ?? "")
        }
    }

    /// Notes what a batch has read in its place. The batch's other records still come to `read`.
    mutating func note(_ batch: ColumnBatch) {
        guard batch.program.layouts.isEmpty else { return }
        let sampled = batch.places.indices.prefix(
            wanted.isEmpty ? 0 : max(Self.sampledRecords - recordCount, 0))
        for row in sampled where !batch.isDeferred[row] {
            guard let text = batch.block.record(at: batch.firstIndex + row).value else { continue }
            if MemberScanner.scan(text, into: &members) { sampleNames(in: text) }
        }
        for index in wanted.indices where batch.hasMember[index] { wasFound[index] = true }
    }

    /// Call it after the records of the batch that `read` has got.
    mutating func count(_ batch: ColumnBatch) {
        guard batch.program.layouts.isEmpty else { return }
        recordCount += batch.places.count - batch.selected.count { $0.need == .reading }
    }

    /// Of members with the same name the last counts.
    private func find(_ wanted: Wanted, in text: Bytes, _ record: SQLRecord, _ troubles: Troubles)
        -> Range<Int>?
    {
        let name = wanted.name
        var index = members.count
        search: while index > 0 {
            index -= 1
            let range = members[index].name
            guard range.count == name.count else { continue }
            for place in 0..<name.count where name[place] != text[range.lowerBound + place] {
                continue search
            }
            return members[index].value
        }
        return findSpeltOtherwise(wanted, in: text, record, troubles)
    }

    /// With escapes, or in another case.
    private func findSpeltOtherwise(
        _ wanted: Wanted, in text: Bytes, _ record: SQLRecord, _ troubles: Troubles
    )
        -> Range<Int>?
    {
        var (found, isAmbiguous): ((name: Bytes, value: Range<Int>)?, Bool) = (nil, false)
        for member in members.reversed() where member.name.count >= wanted.name.count {
            let name = Self.name(at: member.name, in: text)
            guard name.count == wanted.name.count else { continue }
            if name == wanted.name { return member.value }
            guard !wanted.isQuoted,
                (0..<name.count).allSatisfy({
                    Name.folded(name[$0]) == Name.folded(wanted.name[$0])
                })
            else { continue }
            if let found {
                isAmbiguous = isAmbiguous || found.name != name
            } else {
                found = (name, member.value)
            }
        }
        guard isAmbiguous else { return found?.value }
        troubles.note(.ambiguous(slot: wanted.slot)) { [topic] count in
            "\(wanted.name.text ?? "") is null in \(count.counted("record")) of \(topic) with several members of "
                + "that name in other cases; write it as the one that you mean"
        }
        return nil
    }

    private static func name(at range: Range<Int>, in text: Bytes) -> Bytes {
        guard range.contains(where: { text[$0] == 0x5c }),
            let name = MemberScanner.value(
                at: range.lowerBound - 1..<range.upperBound + 1, in: text)?.string
        else { return text.slice(range) }
        return Bytes(name)
    }

    private func value(_ kind: Field.Kind, of record: SQLRecord) -> SQLValue {
        switch kind {
        case .time: .integer(record.timestamp)
        case .partition: .integer(Int64(record.partition))
        case .offset: .integer(record.offset)
        case .key: record.decodedKey.flatMap(MemberScanner.parse) ?? SQLValue(content: record.key)
        case .value:
            // The marks of its numbers are not for users.
            (record.isTyped ? record.value : nil).flatMap { MemberScanner.parse($0, isTyped: true) }
                .map { .string($0.json) } ?? SQLValue(content: record.value)
        case .all, .member, .declared: everything(of: record)
        }
    }

    private func everything(of record: SQLRecord) -> SQLValue {
        let key = record.key == nil ? [] : [SQLMember("ROWKEY", value(.key, of: record))]
        guard let text = record.value else { return .object(key) }
        if case .object(let members)? = MemberScanner.parse(text, isTyped: record.isTyped) {
            return .object(key + members.filter { key.isEmpty || $0.name.exact != "ROWKEY" })
        }
        return .object(key + [SQLMember("ROWVALUE", value(.value, of: record))])
    }

    private func noteUnreadable(_ record: SQLRecord, _ troubles: Troubles) {
        let key = Troubles.Key.unreadable(topic: topic)
        if troubles.countAgain(key) { return }
        var reason = "it is not a JSON object; ROWVALUE has its text"
        do throws(JSONError) {
            _ = try JSONValue(record.value ?? .empty, limits: MemberScanner.limits)
        } catch {
            reason = "it is \(error); ROWVALUE has its content"
        }
        noteUnreadable(record, because: record.problem ?? reason, troubles)
    }

    func noteUnreadable(_ record: SQLRecord, because reason: String, _ troubles: Troubles) {
        let first = "\(record.origin.description(in: topic)): \(reason)"
        troubles.note(.unreadable(topic: topic)) { [topic] count in
            "\(count.counted("record")) of \(topic) could not be decoded. The first is at \(first)"
        }
    }
}

extension RecordOrigin {
    func description(in topic: String) -> String { "offset \(offset) of \(topic)-\(partition)" }
}
