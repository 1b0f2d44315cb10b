internal import ApusPrimitives

/// The conditions under which a function that ksqlDB has too gives another value than PostgreSQL's.
extension Surprise {
    /// Is given the arguments, none of which is null, and the function's body.
    typealias CallCheck = ([SQLValue], Function.Body) -> Surprise?

    /// nil if the call cannot surprise.
    static func check(ofCall name: String, _ node: Expression) -> CallCheck? {
        switch name {
        case "ROUND": return { inRounding($0, by: $1) ?? inRoundingNearHalf($0, by: $1) }
        case "SUBSTRING": return inCutting
        case "INITCAP": return inCapitalizing
        case "FORMAT_TIMESTAMP", "TIMESTAMPTOSTRING", "FORMAT_DATE", "PARSE_TIMESTAMP",
            "STRINGTOTIMESTAMP", "PARSE_DATE":
            guard let pattern = node.operands[1].literal?.string, isForPostgres(pattern) else {
                return nil
            }
            return { _, _ in .dayOfYear }
        default: return nil
        }
    }

    /// Arithmetic on doubles can leave a number just beside a half, which decimals would have hit.
    private static func inRoundingNearHalf(_ values: [SQLValue], by round: Function.Body)
        -> Surprise?
    {
        guard case .double(let number) = values[0], number.description.utf8.count > 15,
            abs(number) < 1e9, values.dropFirst().allSatisfy({ $0.integer ?? 0 <= 5 }),
            let meant = try? round([Coercion.numeric.apply(values[0])] + values.dropFirst())
        else { return nil }
        return (try? round(values)) == meant ? nil : .nearHalf
    }

    private static func inCutting(_ values: [SQLValue], by cut: Function.Body) -> Surprise? {
        guard values[1].integer ?? 1 < 1, let standard = try? Function.substr(values) else {
            return nil
        }
        return (try? cut(values)) == standard ? nil : .positionBeforeStart
    }

    private static func inCapitalizing(_ values: [SQLValue], by change: Function.Body) -> Surprise?
    {
        var standard = ""
        var beginsWord = true
        for scalar in (values[0].string ?? "").lowercased().unicodeScalars {
            standard += beginsWord ? scalar.properties.uppercaseMapping : String(scalar)
            beginsWord = !scalar.properties.isAlphabetic && scalar.properties.numericType == nil
        }
        return (try? change(values)) ?? .string(standard) == .string(standard) ? nil : .wordStart
    }

    /// Whether it has the day of the year beside a month, or within `Dy` or `Day`.
    private static func isForPostgres(_ pattern: String) -> Bool {
        let pieces = pattern.split(separator: "'", omittingEmptySubsequences: false)
        let letters = stride(from: 0, to: pieces.count, by: 2).map { pieces[$0] }.joined(
            separator: " ")
        let beginsName = zip(letters, letters.dropFirst()).contains {
            $0 == "D" && "ay".contains($1)
        }
        return beginsName
            || letters.contains("D") && letters.contains("M") && !letters.contains("d")
    }
}
