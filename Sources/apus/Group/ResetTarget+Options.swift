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
            "--to-datetime", expecting: UTCTime.expected, UTCTime.parse)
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
}
