/// One value in a list; nil if it is not known.
enum Cell {
    case text(String?)
    /// Never rounded, such as an id or an offset.
    case number(Int64?)
    case count(Int64?)
    case bytes(Int64?)
    case decimal(Double)
    case flag(Bool)

    /// nil if the cell is not a number. An unknown number is less than all others.
    var magnitude: Double? {
        switch self {
        case .number(let number), .count(let number), .bytes(let number): Double(number ?? .min)
        case .decimal(let number): number
        case .text, .flag: nil
        }
    }

    /// The largest number comes first; text is in alphabetical order.
    func precedes(_ other: Cell) -> Bool {
        if let magnitude, let other = other.magnitude { return magnitude > other }
        return shown(isHuman: false) < other.shown(isHuman: false)
    }

    func shown(isHuman: Bool) -> String {
        switch self {
        case .count(let number?) where isHuman:
            Self.rounded(number, 1000, ["", "k", "M", "G", "T"])
        case .bytes(let number?) where isHuman:
            Self.rounded(number, 1024, [" B", " KiB", " MiB", " GiB", " TiB"])
        case .number(let number), .count(let number), .bytes(let number): number.text
        case .decimal(let number): Int64(exactly: number)?.description ?? "\(number)"
        case .text(let text): text == "" ? "-" : text.text
        case .flag(let flag): flag ? "yes" : "no"
        }
    }

    /// In the largest unit that fits, rounded down to a tenth.
    private static func rounded(_ number: Int64, _ step: Int64, _ units: [String]) -> String {
        var (size, place) = (Int64(1), 0)
        while number / size >= step, place < units.count - 1 {
            (size, place) = (size * step, place + 1)
        }
        let tenth = place == 0 ? "" : ".\(number % size * 10 / size)"
        return "\(number / size)\(tenth)\(units[place])"
    }
}
