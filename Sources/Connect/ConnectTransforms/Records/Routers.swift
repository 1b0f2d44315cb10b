internal import ApusConnectData

/// Kafka's `Filter`: drops every record that its predicate gives it.
final class Filter: RecordTransform {
    func apply(_: ConnectRecord) -> ConnectRecord? { nil }
}

/// Kafka's `RegexRouter`: renames the topics that an expression matches.
final class RegexRouter: RecordTransform {
    private var rewriting: TopicRewriting

    init(_ settings: SettingsReader) {
        rewriting = TopicRewriting(settings, "regex", "replacement")
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        var record = record
        if let topic = try rewriting.rewrite(record.topic) { record.topic = topic }
        return record
    }
}

/// Kafka's `TimestampRouter`: puts the record's time into the name of its topic.
final class TimestampRouter: RecordTransform {
    /// The texts around each `${timestamp}`, and within them those around each `${topic}`.
    private let template: [[Substring]]
    private let format: SimpleDateFormat?

    init(_ settings: SettingsReader) {
        template = settings.text(
            "topic.format", default: "${topic}-${timestamp}", "The topic's new name."
        )
        .split(separator: "${timestamp}", omittingEmptySubsequences: false)
        .map { $0.split(separator: "${topic}", omittingEmptySubsequences: false) }
        let pattern = settings.text(
            "timestamp.format", default: "yyyyMMdd", "A SimpleDateFormat pattern.")
        format = settings.checking("timestamp.format") {
            try SimpleDateFormat(pattern, host: settings.host)
        }
    }

    func apply(_ record: ConnectRecord) throws -> ConnectRecord? {
        guard let time = try record.timestamp.flatMap({ try format?.text(of: $0) }) else {
            throw ConnectError(.record, "the record has no timestamp; route it in the sink instead")
        }
        var record = record
        record.topic = template.map { $0.joined(separator: record.topic) }.joined(separator: time)
        return record
    }
}
