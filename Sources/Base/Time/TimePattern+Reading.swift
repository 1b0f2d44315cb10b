internal import ApusPrimitives

extension TimePattern {
    private typealias Text = ArraySlice<UInt8>

    /// More digits could overflow.
    private static let mostDigits = 18

    /// Milliseconds since 1970; nil if the text does not fit. What the pattern leaves out is as on 1 January 1970.
    ///
    /// Text that Java refuses gets a second, tolerant reading. There a number ends after its usual digits
    /// whatever follows it, and an offset may have any of its forms.
    ///
    /// - Parameter now: in milliseconds. `simpleDate` takes a year of two digits for one of the last 80 years
    ///   or the next 20.
    package func parse(_ text: String, in zone: TimeZoneRules, now: () -> Int64 = { 0 }) -> Int64? {
        let text = Array(text.utf8)[...]
        return fields(in: text, isTolerant: false, now)?.milliseconds(in: zone)
            ?? fields(in: text, isTolerant: true, now)?.milliseconds(in: zone)
    }

    private func fields(in text: Text, isTolerant: Bool, _ now: () -> Int64) -> TimeFields? {
        var rest = text
        var found = TimeFields()
        // Each open section has what to go back to if it does not fit.
        var sections: [(end: Int, rest: Text, found: TimeFields)] = []
        var index = 0
        while index < parts.count {
            var fits = true
            switch parts[index] {
            case .sectionStart(let end): sections.append((end, rest, found))
            case .sectionEnd: sections.removeLast()
            case .text(let text): fits = rest.take(text)
            case .field(let field):
                let value =
                    field.isNumber
                    ? number(field, at: index, from: &rest, isTolerant, now)
                    : word(field, from: &rest, isTolerant)
                // SimpleDateFormat does not compare a weekday with the date.
                let isIgnored = dialect == .simpleDate && field.letter == "E"
                fits = value.map { isIgnored || found.set(field.letter, to: $0) } ?? false
            }
            if !fits {
                guard let section = sections.popLast() else { return nil }
                index = section.end
                rest = section.rest
                found = section.found
            }
            index += 1
        }
        return rest.isEmpty || dialect == .simpleDate && rest.digitCount(upTo: 1) == 0 ? found : nil
    }

    // MARK: Numbers

    private func number(
        _ field: Letters, at index: Int, from rest: inout Text, _ isTolerant: Bool,
        _ now: () -> Int64
    ) -> Int64? {
        if field.letter == "S" { return rest.takeFraction(digits: field.width...field.width) }
        let isYear = field.letter == "y" || field.letter == "u"
        var sign: Int64 = 1
        if dialect == .simpleDate {
            if !isTolerant, numberField(at: index + 1) == nil { rest = rest.drop { $0 == 0x20 } }
        } else if isYear, field.width != 2 {
            if field.letter == "u", rest.take("-".utf8) {
                sign = -1
            } else if field.width >= 4, rest.dropFirst().digitCount(upTo: 10) > field.width {
                _ = rest.take("+".utf8)
            } else if field.width >= 4, !isTolerant {
                // Without a sign, it has no more digits than letters.
                return rest.takeNumber(digits: field.width...field.width)
            }
        }
        let digits = isTolerant ? usualDigits(of: field) : digits(of: field, at: index, in: rest)
        guard let number = rest.takeNumber(digits: digits) else { return nil }
        guard isYear, number < 100 else { return sign * number }
        guard dialect == .simpleDate, field.letter == "y", field.width <= 2 else {
            return field.width == 2 ? 2000 + number : sign * number
        }
        let first =
            UTCTime.date(now().floorDivided(by: UTCTime.millisecondsInDay).quotient).year - 80
        return first + (number - first).floorDivided(by: 100).remainder
    }

    private func numberField(at index: Int) -> Letters? {
        guard index < parts.count, case .field(let field) = parts[index], field.isNumber else {
            return nil
        }
        return field
    }

    /// How many digits Java takes for a number.
    private func digits(of field: Letters, at index: Int, in text: Text) -> ClosedRange<Int> {
        if dialect == .simpleDate {
            if numberField(at: index + 1) != nil { return 1...field.width }
            // With `dyyyy`, Java would take 152024 for the first day of the year 52024.
            let followsOneDigit = index > 0 && numberField(at: index - 1)?.width == 1
            return 1...(followsOneDigit ? usualDigits(of: field).upperBound : Self.mostDigits)
        }
        if field.hasFixedWidth { return field.width...field.width }
        // It leaves their digits to the numbers of fixed width that follow it at once, as in `Hmm`.
        var reserved = 0
        var next = index + 1
        while let follower = numberField(at: next), follower.hasFixedWidth {
            reserved += follower.width
            next += 1
        }
        let most = field.letter == "D" && field.width == 2 ? 3 : Self.mostDigits
        return field.width...max(field.width, text.digitCount(upTo: most + reserved) - reserved)
    }

    private func usualDigits(of field: Letters) -> ClosedRange<Int> {
        switch field.letter {
        case "y", "u": field.width...(field.width == 2 ? 2 : max(field.width, 4))
        case "D": field.width...3
        default: (dialect == .simpleDate ? 1 : field.width)...2
        }
    }

    // MARK: Names and offsets

    private func word(_ field: Letters, from rest: inout Text, _ isTolerant: Bool) -> Int64? {
        func position(among names: [String]) -> Int64? {
            let widths = dialect == .simpleDate && !isTolerant ? [4, 3] : [field.width]
            for width in widths {
                if let found = rest.takeName(among: names.map { Self.name($0, width) }) {
                    return found
                }
            }
            return nil
        }
        switch field.letter {
        case "M", "L": return position(among: Self.months).map { $0 + 1 }
        case "E": return position(among: Self.weekdays)
        case "a": return rest.takeName(among: ["AM", "PM"])
        case _ where isTolerant:
            if rest.take("Z".utf8) { return 0 }
            return rest.dropFirst().digitCount(upTo: 4) == 3 ? nil : rest.takeOffset()
        default: return Self.offset(OffsetStyle(field), from: &rest)
        }
    }

    /// In seconds east of UTC.
    private static func offset(_ style: OffsetStyle, from rest: inout Text) -> Int64? {
        guard rest.take(style.prefix.utf8) else { return nil }
        guard let sign = rest.takeName(among: ["+", "-"]) else {
            return rest.take(style.zero.utf8) ? 0 : nil
        }
        var units: [Int64] = []
        while units.count < style.units.upperBound {
            var after = rest
            guard units.isEmpty || after.take(style.separator.utf8),
                let number = after.takeNumber(digits: 2...2), number < 60
            else { break }
            units.append(number)
            rest = after
        }
        let seconds = zip(units, [3600, 60, 1]).reduce(0) { $0 + $1.0 * $1.1 }
        guard style.units.contains(units.count), seconds <= 18 * 3600 else { return nil }
        return sign == 0 ? seconds : -seconds
    }
}

extension TimePattern.Letters {
    /// Whether a number has exactly as many digits as letters.
    fileprivate var hasFixedWidth: Bool { letter == "S" || width == (letter == "D" ? 3 : 2) }
}

extension ArraySlice<UInt8> {
    /// Removes the text if it comes next, in any case.
    fileprivate mutating func take(_ text: some Collection<UInt8>) -> Bool {
        guard starts(with: text, by: { $0.lowercasedASCII == $1.lowercasedASCII }) else {
            return false
        }
        removeFirst(text.count)
        return true
    }

    fileprivate func digitCount(upTo limit: Int) -> Int {
        prefix(limit).prefix { $0 &- 0x30 < 10 }.count
    }
}
