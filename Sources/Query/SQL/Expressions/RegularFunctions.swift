internal import ApusPatterns

/// The functions of regular expressions. Each takes the text first, and the pattern second.
extension Function {
    static let regular: [String: Function] = [
        "REGEXP_LIKE": searching(2...3, gives: .boolean) { search, _ throws(Failure) in
            .boolean(try search.match(needsMarks: false) != nil)
        },
        "REGEXP_SUBSTR": searching(2...2, gives: .string) { search, _ throws(Failure) in
            try search.match().map { search.group(0, of: $0) } ?? .null
        },
        "SUBSTRING … FROM": searching(2...2, gives: .string) { search, _ throws(Failure) in
            try search.match().map { search.group(min(search.pattern.groupCount, 1), of: $0) }
                ?? .null
        },
        "REGEXP_MATCH": searching(2...3, gives: .array(.string)) { search, _ throws(Failure) in
            guard let marks = try search.match() else { return .null }
            let count = search.pattern.groupCount
            return .array((min(count, 1)...count).map { search.group($0, of: marks) })
        },
        "REGEXP_COUNT": searching(2...2, gives: .int) { search, _ throws(Failure) in
            var count: Int64 = 0
            try search.forEachMatch { _ in count += 1 }
            return .integer(count)
        },
        "REGEXP_SPLIT_TO_ARRAY": searching(2...3, gives: .array(.string), splitAtMatches),
        "REGEXP_REPLACE": searching(3...4, gives: .string, replaceMatches),
    ]

    /// One text and a pattern. All its work is charged to the row.
    private struct Search {
        let text: [UInt8]
        let pattern: PostgresPattern
        let work: WorkBudget

        func match(from start: Int = 0, needsMarks: Bool = true) throws(Failure)
            -> PostgresPattern.Marks?
        {
            try pattern.match(
                in: text, from: start, needsMarks: needsMarks, charge: work.take(steps:))
        }

        func forEachMatch(_ body: (PostgresPattern.Marks) throws(Failure) -> Void) throws(Failure) {
            var start = 0
            while start <= text.count, let marks = try match(from: start) {
                try work.take(steps: 256)
                try body(marks)
                start = max(marks[1], marks[0] + 1)
            }
        }

        func group(_ number: Int, of marks: PostgresPattern.Marks) -> SQLValue {
            guard number <= pattern.groupCount, case let start = marks[2 * number], start >= 0,
                start <= marks[2 * number + 1]
            else { return .null }
            return .string(part(start..<marks[2 * number + 1]))
        }

        func part(_ range: some RangeExpression<Int>) -> String {
            String(decoding: text[range], as: UTF8.self)
        }
    }

    /// The optional last argument has the flags. Only a replacement takes `g`.
    private static func searching(
        _ arity: ClosedRange<Int>, gives result: SQLType,
        _ body: @escaping @Sendable (Search, [SQLValue]) throws(Failure) -> SQLValue
    ) -> Function {
        let flagsIndex = arity.lowerBound
        return Function(arity, .of(.string, gives: result)) {
            literals, surroundings throws(Failure) in
            let work = surroundings.work
            var last: (source: SQLValue, flags: SQLValue, pattern: PostgresPattern)?
            func pattern(_ source: SQLValue, _ flags: SQLValue) throws(Failure) -> PostgresPattern {
                if let last, last.source == source, last.flags == flags { return last.pattern }
                let letters = try flags.text().filter { $0 != "g" || flagsIndex == 2 }
                let text = try source.text()
                let pattern: PostgresPattern
                do { pattern = try PostgresPattern(text, flags: letters) } catch {
                    throw Failure("the regular expression has \(error)")
                }
                last = (source, flags, pattern)
                return pattern
            }
            let writtenFlags = literals.count > flagsIndex ? literals[flagsIndex] : ""
            if let source = literals[1], let flags = writtenFlags, !source.isNull, !flags.isNull {
                _ = try pattern(source, flags)
            }
            let isConstant = last != nil
            return { values throws(Failure) in
                // A pattern that comes from a record may have to be built for each row.
                if !isConstant { try work.take(steps: 1 << 20) }
                let flags = values.count > flagsIndex ? values[flagsIndex] : ""
                let search = Search(
                    text: Array(try values[0].text().utf8),
                    pattern: try pattern(values[1], flags), work: work)
                return try body(search, values)
            }
        }
    }

    /// An empty match does not split at either end of the text, or right after another match.
    private static func splitAtMatches(_ search: Search, _: [SQLValue]) throws(Failure) -> SQLValue
    {
        var pieces: [SQLValue] = []
        var start = 0
        try search.forEachMatch { marks in
            guard marks[0] < search.text.count, marks[1] > start else { return }
            pieces.append(.string(search.part(start..<marks[0])))
            start = marks[1]
        }
        return .array(pieces + [.string(search.part(start...))])
    }

    /// In the replacement, `\1` to `\9` are the groups, `\&` is the match, and `\\` is a backslash.
    private static func replaceMatches(_ search: Search, _ values: [SQLValue]) throws(Failure)
        -> SQLValue
    {
        let replacement = Array(try values[2].text().unicodeScalars)
        var result = ""
        var start = 0
        func replace(_ marks: PostgresPattern.Marks) throws(Failure) {
            try search.work.take(steps: 8 * replacement.count)
            result += search.part(start..<marks[0])
            start = marks[1]
            var rest = replacement[...]
            while let scalar = rest.popFirst() {
                switch scalar == "\\" ? rest.first ?? " " : " " {
                case "1"..."9", "&":
                    let number = Int(String(rest.removeFirst())) ?? 0
                    result += search.group(number, of: marks).string ?? ""
                case "\\": result.unicodeScalars.append(rest.removeFirst())
                default: result.unicodeScalars.append(scalar)
                }
                try SQLValue.requireRoom(forText: result.utf8.count)
            }
        }
        if values.count == 4, try values[3].text().contains("g") {
            try search.forEachMatch(replace)
        } else if let marks = try search.match() {
            try replace(marks)
        }
        result += search.part(start...)
        return try .text(result)
    }
}
