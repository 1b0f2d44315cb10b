internal import ApusConnectData
internal import ApusEvents
internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusTime

/// Chooses the folders and names of objects, as Confluent's partitioners do.
struct ObjectLayout {
    private enum Partitioner {
        case byPartition
        case byFields([String])
        case byTime(period: Int64, JavaTimeFormat)
    }

    private static let classPrefix = "io.confluent.connect.storage.partitioner."

    var times: RecordTimes
    /// Empty, or it ends with the delimiter.
    let root: String
    private let delimiter: String
    private let nameDelimiter: String
    private let width: Int
    private var partitioner = Partitioner.byPartition
    /// The last time, with the start and the path of its period.
    private var known: (time: Int64, start: Int64, path: String)?

    init(_ settings: SettingsReader) {
        times = RecordTimes(settings)
        delimiter = settings.text("directory.delim", default: "/", "What separates folders.")
        nameDelimiter = settings.text("file.delim", default: "+", "What separates a name's parts.")
        width = settings.integer(
            "filename.offset.zero.pad.width", default: 10, in: 0...40, "The digits of an offset.")
        let top = settings.text("topics.dir", default: "topics", "The folder of all objects.")
            .split(separator: "/").joined(separator: "/")
        root = top.isEmpty ? "" : top + delimiter
        if !(root + "x").isObjectKey || root.utf8.count > 256 {
            settings.refuse("topics.dir", "it must have at most 255 bytes, and no part . or ..")
        }
        partitioner = readPartitioner(settings)
    }

    private func readPartitioner(_ settings: SettingsReader) -> Partitioner {
        let name = settings.text(
            "partitioner.class", default: Self.classPrefix + "DefaultPartitioner",
            "What chooses a record's folder.")
        let fields = settings.list("partition.field.name", "The fields of FieldPartitioner.")
        let pattern = settings.text("path.format", default: "", "Of TimeBasedPartitioner.")
        let period = settings.integer(
            "partition.duration.ms", default: -1, in: -1...(1 << 40), "Of TimeBasedPartitioner.")
        let locale = settings.optionalText("locale", "The language of names in path.format.")
        let daily = ["'year'=yyyy", "'month'=MM", "'day'=dd"].joined(separator: delimiter)
        func byTime(_ period: Int64, _ pattern: String) -> Partitioner {
            let files = settings.host.runtime.world.files
            let format = settings.checking("path.format") {
                let text = try Self.translated(pattern, locale: locale)
                _ = try JavaTimeFormat(text, isSimpleDate: true, files: files)
                // A wrong zone is a problem of its own setting.
                return try? JavaTimeFormat(text, isSimpleDate: true, zone: times.zone, files: files)
            }
            guard case let format?? = format else { return .byPartition }
            if format.text(of: 0).map(Self.tidied)?.isObjectKey != true {
                settings.refuse("path.format", "it must give the name of a folder")
            }
            return .byTime(period: period, format)
        }
        switch name {
        case Self.classPrefix + "DefaultPartitioner": break
        case Self.classPrefix + "DailyPartitioner": return byTime(RecordTimes.day, daily)
        case Self.classPrefix + "HourlyPartitioner":
            return byTime(3_600_000, daily + delimiter + "'hour'=HH")
        case Self.classPrefix + "TimeBasedPartitioner":
            if period < 1000 {
                settings.refuse("partition.duration.ms", "TimeBasedPartitioner needs 1000 or more")
            }
            return byTime(Int64(max(period, 1000)), pattern)
        case Self.classPrefix + "FieldPartitioner":
            if fields.isEmpty {
                settings.refuse("partition.field.name", "FieldPartitioner needs it")
            }
            return .byFields(fields)
        default:
            settings.refuse(
                "partitioner.class",
                "it must be DefaultPartitioner, FieldPartitioner, TimeBasedPartitioner, HourlyPartitioner "
                    + "or DailyPartitioner, after \(Self.classPrefix)")
        }
        return .byPartition
    }

    /// The original's patterns are Joda's, in which `Y` is the plain year, and some letters mean other things.
    private static func translated(_ pattern: String, locale: String?) throws(ConnectError)
        -> String
    {
        var isQuoted = false
        var letters = ""
        var result = ""
        for character in pattern {
            if character == "'" { isQuoted.toggle() }
            if !isQuoted { letters.append(character) }
            result.append(character == "Y" && !isQuoted ? "y" : character)
        }
        if letters.contains(where: "xXZuL".contains) {
            throw ConnectError(.settings, "the letters x, X, Z, u and L are not supported")
        }
        let language = locale?.lowercased().prefix(2) ?? "en"
        if language != "en", language != "us",
            letters.contains("MMM") || letters.contains(where: "Ea".contains)
        {
            throw ConnectError(.settings, "names of months and days need an English locale")
        }
        return result
    }

    private static func tidied(_ path: String) -> String {
        path.split(separator: "/").joined(separator: "/")
    }

    var isByTime: Bool { if case .byTime = partitioner { true } else { false } }

    /// The start of the time's period. It is 0 if folders do not go by time.
    mutating func period(at time: Int64) -> Int64 {
        guard case .byTime(let period, let format) = partitioner else { return 0 }
        if let known, known.time == time { return known.start }
        let start = times.start(ofPeriod: period, at: time)
        let path =
            known.flatMap { $0.start == start ? $0.path : nil }
            ?? Self.tidied(format.text(of: start) ?? "")
        known = (time, start, path)
        return start
    }

    mutating func folder(of record: ConnectRecord, from partition: EventPartition, at time: Int64)
        throws(ConnectError) -> String
    {
        var path: [String] = []
        switch partitioner {
        case .byPartition: path = ["partition=\(partition.partition)"]
        case .byTime:
            _ = period(at: time)
            path = [known?.path ?? ""]
        case .byFields(let names):
            for name in names {
                switch record.value[name]?.value {
                case .string(let text)?: path.append("\(name)=\(text)")
                case .integer(let number)?: path.append("\(name)=\(number)")
                case .boolean(let flag)?: path.append("\(name)=\(flag)")
                case .null?: path.append("\(name)=null")
                default:
                    throw ConnectError(
                        .record, "its field \(name) must be a string, an integer or a boolean")
                }
            }
        }
        return root + record.topic + delimiter + path.joined(separator: delimiter) + delimiter
    }

    /// An object's name without its suffix. It has the topic that was read, so that no two partitions share a name.
    func name(of partition: EventPartition, from offset: Int64) -> String {
        [partition.topic, "\(partition.partition)", offset.padded(to: width)].joined(
            separator: nameDelimiter)
    }
}

extension BinaryInteger {
    func padded(to width: Int) -> String {
        String(repeating: "0", count: Swift.max(width - description.utf8.count, 0)) + description
    }
}
