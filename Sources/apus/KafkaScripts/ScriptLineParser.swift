internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives
internal import ApusRecordFormat

/// A line of `kafka-console-producer.sh`: headers and a key if they are asked for, then the value.
struct ScriptLineParser: LineParser {
    let topic: String
    let isRaw = false
    /// nil if lines have no headers.
    private let afterHeaders: Bytes?
    /// nil if lines have no key.
    private let afterKey: Bytes?
    private let betweenHeaders: Bytes
    private let afterHeaderName: Bytes
    private let null: Bytes?
    /// Whether a part is null if its separator is missing.
    private let isLenient: Bool

    init(topic: String, _ properties: inout ScriptProperties) throws(UsageError) {
        func separator(_ name: String, _ standard: String) throws(UsageError) -> Bytes {
            let text = properties.text(name) ?? standard
            if text.isEmpty { throw UsageError(reason: "\(name) needs some text") }
            // Kafka takes this one as a regular expression.
            if name == "headers.separator", text.contains(where: #"\[(*+?"#.contains) {
                throw UsageError(reason: "\(name)=\(text): patterns are not supported")
            }
            return Bytes(text)
        }
        self.topic = topic
        let ends = try (
            headers: separator("headers.delimiter", "\t"), key: separator("key.separator", "\t")
        )
        afterHeaders = properties.isOn("parse.headers") ? ends.headers : nil
        afterKey = properties.isOn("parse.key") ? ends.key : nil
        betweenHeaders = try separator("headers.separator", ",")
        afterHeaderName = try separator("headers.key.separator", ":")
        null = properties.text("null.marker").map { Bytes($0) }
        isLenient = properties.isOn("ignore.error")
    }

    func record(_ line: Bytes) throws(LineForm.Malformed) -> ProducerRecord? {
        var rest = line
        var list = nullable(try take(from: &rest, upTo: afterHeaders, "headers.delimiter"))
        let key = try take(from: &rest, upTo: afterKey, "key.separator")
        var headers: [RecordHeader] = []
        while let remaining = list, !remaining.isEmpty {
            let parts = remaining.split(at: betweenHeaders)
            var text = parts?.before ?? remaining
            let name = try take(from: &text, upTo: afterHeaderName, "headers.key.separator")
            headers.append(
                RecordHeader(key: name ?? text, value: name == nil ? nil : nullable(text)))
            list = parts?.after
        }
        return ProducerRecord(
            topic: topic, key: nullable(key), value: nullable(rest), rawHeaders: headers,
            partition: nil)
    }

    private func nullable(_ part: Bytes?) -> Bytes? { part == null ? nil : part }

    private func take(from rest: inout Bytes, upTo separator: Bytes?, _ name: String)
        throws(LineForm.Malformed) -> Bytes?
    {
        guard let separator else { return nil }
        guard let parts = rest.split(at: separator) else {
            if isLenient { return nil }
            throw LineForm.Malformed(reason: "has no \(name)")
        }
        rest = parts.after
        return parts.before
    }
}
