package import ApusPrimitives

extension ConnectDatum {
    /// nil unless it is a valid decimal.
    package var decimal: BigDecimal? {
        guard case .bytes(let bytes) = value, let scale = schema?.scale else { return nil }
        return BigDecimal(unscaled: bytes, scale: scale)
    }

    /// The value as Java's `toString` spells it, such as `Struct{id=1}`. Java has no useful text for bytes and times, so
    /// those are Base64 and ISO 8601.
    package var javaText: String {
        switch value {
        case .null: return "null"
        case .boolean(let flag): return "\(flag)"
        case .integer(let number): return timeText(of: number) ?? "\(number)"
        case .float(let number): return Self.javaText(of: Double("\(number)") ?? Double(number))
        case .double(let number): return Self.javaText(of: number)
        case .string(let text), .number(let text): return text
        case .bytes(let bytes):
            return decimal?.description ?? Base64.encode(bytes: bytes).text ?? ""
        case .array(let elements):
            let texts = elements.map { ConnectDatum(schema?.element, $0).javaText }
            return "[\(texts.joined(separator: ", "))]"
        case .map(let entries):
            let texts = entries.map {
                ConnectDatum(schema?.parts.key, $0.key).javaText + "="
                    + ConnectDatum(schema?.element, $0.value).javaText
            }
            return "{\(texts.joined(separator: ", "))}"
        case .structure(let values):
            let texts = zip(schema?.fields ?? [], values).filter { !$1.isNull }.map {
                "\($0.name)=\(ConnectDatum($0.schema, $1).javaText)"
            }
            return "Struct{\(texts.joined(separator: ","))}"
        }
    }

    static func javaText(of number: Double) -> String {
        if number.isNaN { return "NaN" }
        if number.isInfinite { return number < 0 ? "-Infinity" : "Infinity" }
        return ConfigurationText.decimal(number)
    }

    private func timeText(of number: Int64) -> String? {
        switch schema?.logical {
        case .date?:
            let text = UTCTime.text(Timestamp(rawValue: number &* 86_400_000))
            return String(text.prefix { $0 != "T" })
        case .time? where number == 86_400_000: return "24:00:00.000Z"
        case .time? where (0..<86_400_000).contains(number):
            return String(UTCTime.text(Timestamp(rawValue: number)).suffix(13))
        case .timestamp?: return UTCTime.text(Timestamp(rawValue: number))
        default: return nil
        }
    }
}
