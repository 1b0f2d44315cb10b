internal import ApusAdministration
internal import ApusArguments
internal import ApusPrimitives

extension ResetTarget {
    static let options = [
        Option("--to-earliest"), Option("--to-latest"), Option("--to-offset", "N"),
        Option("--shift-by", "N"), Option("--to-datetime", "T"), Option("--by-duration", "D"),
    ]

    init(_ options: Options) throws(UsageError) {
        var given: [ResetTarget] = []
        if options.has("--to-earliest") { given.append(.earliest) }
        if options.has("--to-latest") { given.append(.latest) }
        if let offset = try options.number("--to-offset", in: 0...Int64.max) {
            given.append(.offset(offset))
        }
        if let count = try options.value(
            "--shift-by", expecting: "a number, negative to move back", { Int64($0) })
        {
            given.append(.shift(count))
        }
        if let time = try options.value(
            "--to-datetime", expecting: UTCTime.expected, Self.time)
        {
            given.append(.time(time))
        }
        if let length = try options.timeSpan("--by-duration") { given.append(.ago(length)) }
        guard let target = given.first, given.count == 1 else {
            let names = Self.options.map(\.name).joined(separator: ", ")
            throw UsageError(reason: "no target given; use exactly one of \(names)")
        }
        self = target
    }

    /// What `UTCTime` reads, or a date and a time with a zone: `+02`, `+0200` or `+02:00`.
    static func time(_ text: String) -> Timestamp? {
        guard let sign = text.drop(while: { $0 != "T" }).firstIndex(where: "+-".contains) else {
            return UTCTime.typed(text)
        }
        let zone = text[sign...].dropFirst()
        let minutes = zone.count == 2 ? "00" : zone.dropFirst(2).drop { $0 == ":" }
        guard let local = UTCTime.parse(text[..<sign] + "Z"), minutes.count == 2,
            let ahead = UTCTime.parse("1970-01-01T\(zone.prefix(2)):\(minutes)")?.rawValue
        else { return nil }
        return Timestamp(local.rawValue + (text[sign] == "+" ? -ahead : ahead))
    }
}
