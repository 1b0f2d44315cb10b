internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import ApusSQL

/// A pattern of Java's `SimpleDateFormat`, in UTC and with the weeks of the United States.
///
/// `JavaTimeFormat` lacks `Y` and `z`, and takes `S` for a fraction where this class counts milliseconds. So a time is written in
/// pieces, which end at those letters.
struct SimpleDateFormat {
    private enum Piece {
        case plain(JavaTimeFormat)
        /// The year of the Saturday that ends the week.
        case weekYear(JavaTimeFormat)
        case milliseconds(width: Int)
        case zone(isLong: Bool)
    }

    static let millisecondsInDay: Int64 = 86_400_000

    private var pieces: [Piece] = []
    /// nil if the pattern has a week's year or a zone's name.
    private let reader: JavaTimeFormat?
    /// It decides the century of a year with two digits.
    private let clock: any Clock

    init(_ pattern: String, host: ConnectHost) throws {
        func format(_ text: String) throws -> JavaTimeFormat {
            try JavaTimeFormat(text, isSimpleDate: true, files: host.runtime.world.files)
        }
        clock = host.runtime.world.clock
        reader = try? format(pattern)
        var rest = pattern.unicodeScalars[...]
        var plain = ""
        var isQuoted = false
        while let letter = rest.first {
            if letter == "'" { isQuoted.toggle() }
            if !isQuoted, letter == "u" {
                throw ConnectError(
                    .settings, "u is not supported in a pattern; use yyyy for the year")
            }
            guard !isQuoted, letter == "Y" || letter == "S" || letter == "z" else {
                plain.unicodeScalars.append(rest.removeFirst())
                continue
            }
            let width = rest.prefix { $0 == letter }.count
            rest.removeFirst(width)
            pieces.append(.plain(try format(plain)))
            plain = ""
            switch letter {
            case "S": pieces.append(.milliseconds(width: width))
            case "z": pieces.append(.zone(isLong: width > 3))
            default: pieces.append(.weekYear(try format(String(repeating: "y", count: width))))
            }
        }
        pieces.append(.plain(try format(plain)))
    }

    func text(of time: Int64) throws -> String {
        var text = ""
        for piece in pieces {
            guard let more = Self.text(of: time, piece) else {
                throw ConnectError(
                    .record, "the time is more than a million years away; check its unit")
            }
            text += more
        }
        return text
    }

    func time(of text: String) throws -> Int64 {
        guard let reader else {
            throw ConnectError(
                .record, "a text cannot be read with Y or z; use y and X in the format")
        }
        guard let time = reader.time(of: text, now: { clock.wall().rawValue }) else {
            throw ConnectError(.record, "the text is not a valid time in the format")
        }
        return time
    }

    private static func text(of time: Int64, _ piece: Piece) -> String? {
        switch piece {
        case .plain(let format): return format.text(of: time)
        case .weekYear(let format):
            // Day 2 was a Saturday.
            let daysLeft = (2 - time.floorDivided(by: millisecondsInDay).quotient).floorDivided(
                by: 7
            ).remainder
            return format.text(of: time &+ daysLeft * millisecondsInDay)
        case .zone(let isLong): return isLong ? "Coordinated Universal Time" : "UTC"
        case .milliseconds(let width):
            let digits = "\(time.floorDivided(by: 1000).remainder)"
            return String(repeating: "0", count: max(width - digits.count, 0)) + digits
        }
    }
}
