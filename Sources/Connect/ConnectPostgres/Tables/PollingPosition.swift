internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives

/// The last row that has been read of a table or a query, as Confluent's source stores it.
struct PollingPosition: Equatable {
    /// PostgreSQL's timestamps, from 4713 BC to 294276.
    private static let times: ClosedRange<Int64> = -210_866_803_200_000...9_224_318_015_999_999

    var number: Int64?
    /// Since 1970.
    var milliseconds: Int64?
    /// Those after the last whole millisecond.
    var microseconds: Int64 = 0

    var json: JSONValue {
        var members: [(String, JSONValue)] = []
        if let milliseconds {
            let inSecond = milliseconds.floorDivided(by: 1000).remainder * 1000 + microseconds
            members += [
                ("timestamp_nanos", .integer(inSecond * 1000)),
                ("timestamp", .integer(milliseconds)),
            ]
        }
        if let number { members.append(("incrementing", .integer(number))) }
        return .object(JSONMembers(members))
    }

    /// The time as PostgreSQL reads it.
    var timeText: String? {
        milliseconds.map { TableTime.timestamp(milliseconds: $0, microseconds: microseconds) }
    }
}

extension PollingPosition {
    init(json: JSONValue?) throws(ConnectError) {
        func read(_ name: String, in range: ClosedRange<Int64>) throws(ConnectError) -> Int64? {
            guard let value = json?[name], !value.isNull else { return nil }
            guard let number = value.int64, range.contains(number) else {
                throw ConnectError(
                    .failure,
                    "an offset's \(name) must be a whole number from \(range.lowerBound) to \(range.upperBound)"
                )
            }
            return number
        }
        let names = ["incrementing", "timestamp", "timestamp_nanos"]
        guard json == nil || json?.members?.names.allSatisfy(names.contains) == true else {
            throw ConnectError(
                .failure, "an offset may have only incrementing, timestamp and timestamp_nanos")
        }
        number = try read("incrementing", in: .min ... .max)
        milliseconds = try read("timestamp", in: Self.times)
        microseconds = (try read("timestamp_nanos", in: 0...999_999_999) ?? 0) / 1000 % 1000
    }
}
