internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives
internal import ApusTime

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

    /// The most letters `S` that it has in a row.
    private(set) var fractionDigits = 0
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
            case "S":
                pieces.append(.milliseconds(width: width))
                fractionDigits = max(fractionDigits, width)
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

    /// Whether the text has a finer fraction than the milliseconds that were read from it.
    ///
    /// The reader does not say where the fraction is. But a digit is lost if the same time is read without it.
    func dropsDigits(of text: String, readAs time: Int64) -> Bool {
        guard fractionDigits > 0 else { return false }
        let bytes = Array(text.utf8.prefix(200))
        return bytes.split { $0 &- 0x30 > 9 }.contains { run in
            guard let last = run.dropFirst(3).lastIndex(where: { $0 != 0x30 }) else { return false }
            var other = bytes
            other[last] = 0x30
            return (try? self.time(of: String(decoding: other, as: UTF8.self))) == time
        }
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
