/// A pattern of PostgreSQL's `TO_CHAR` for a number, such as `FM$999,990.00`.
struct NumberTemplate {
    private let isPadded: Bool
    private let showsPlus: Bool
    private let before: String
    private let whole: [Character]
    /// nil if it has no point.
    private let fraction: [Character]?
    private let after: String

    init(_ pattern: String) throws(Failure) {
        var rest = Substring(pattern.uppercased())
        func take(among characters: String) -> Substring {
            let taken = rest.prefix(while: characters.contains)
            rest = rest[taken.endIndex...]
            return taken
        }
        isPadded = !rest.hasPrefix("FM") && !rest.hasSuffix("FM")
        if !isPadded { rest = rest.hasPrefix("FM") ? rest.dropFirst(2) : rest.dropLast(2) }
        before = String(take(among: "$€£"))
        showsPlus = !take(among: "S").isEmpty
        whole = take(among: "90,G").map { $0 == "G" ? "," : $0 }
        let point = take(among: ".D")
        fraction = point.isEmpty ? nil : Array(take(among: "90"))
        after = String(take(among: " %$€£"))
        guard rest.isEmpty, point.count <= 1, whole.first ?? "," != ",", fraction?.isEmpty != true,
            pattern.utf8.count <= 60
        else {
            throw Failure(
                "this pattern for a number is not supported; use 9 0 , . G D S $ % and FM, as in "
                    + "'FM999,990.00'. For milliseconds, use FORMAT_TIMESTAMP")
        }
    }

    /// A number that is too large has `#` for each digit.
    func format(_ number: SQLDecimal) throws(Failure) -> String {
        let places = fraction?.count ?? 0
        guard let rounded = number.rounded(to: places, .nearest) else { throw .overflow }
        let halves = rounded.description.drop { $0 == "-" }.split(separator: ".")
        var decimals = Array(halves.dropFirst().joined())
        while !isPadded, decimals.last == "0",
            fraction?[(decimals.count - 1)...].contains("0") == false
        {
            decimals.removeLast()
        }
        var digits = Array(halves[0])
        if digits == ["0"], !decimals.isEmpty { digits = [] }
        let room = whole.count { $0 != "," }
        let forced = whole.drop { $0 != "0" }.count { $0 != "," }
        digits = Array(repeating: "0", count: max(forced - digits.count, 0)) + digits
        if digits.count > room {
            digits = Array(repeating: "#", count: room)
            decimals = Array(repeating: "#", count: places)
        }
        var reversed: [Character] = []
        for place in whole.reversed() where !digits.isEmpty {
            reversed.append(place == "," ? place : digits.removeLast())
        }
        let sign = rounded.unscaled < 0 ? "-" : showsPlus ? "+" : isPadded ? " " : ""
        let padding = String(repeating: " ", count: isPadded ? whole.count - reversed.count : 0)
        let tail = fraction == nil ? "" : "." + String(decimals)
        return "\(before)\(padding)\(sign)\(String(reversed.reversed()))\(tail)\(after)"
    }
}
