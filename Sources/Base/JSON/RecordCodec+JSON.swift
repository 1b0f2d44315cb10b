public import ApusCodecs
public import Foundation

extension RecordCodec where Value: Codable & SendableMetatype {
    /// Any `Codable` as JSON, with sorted keys so that equal values have equal bytes. Dates are
    /// written in ISO 8601.
    ///
    /// The nil of an optional type is Kafka's null: no key, or a tombstone.
    public static var json: Self {
        let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.dateEncodingStrategy = .iso8601
        decoder.dateDecodingStrategy = .iso8601
        return json(encoder: encoder, decoder: decoder)
    }

    /// JSON with your own strategies. Do not change the encoder or the decoder afterwards.
    public static func json(encoder: JSONEncoder, decoder: JSONDecoder) -> Self {
        let null = Data("null".utf8)
        return Self(
            encodeNullable: { value in
                let data = try encoder.encode(value)
                return data == null ? nil : Array(data)
            },
            decodeNullable: { try decoder.decode(Value.self, from: $0.map { Data($0) } ?? null) })
    }
}
