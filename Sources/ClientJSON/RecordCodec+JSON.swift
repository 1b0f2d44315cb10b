public import ApusClient
public import Foundation

extension RecordCodec where Value: Codable & SendableMetatype {
    /// Any `Codable` as JSON, with sorted keys so that equal values have equal bytes. Dates are
    /// written in ISO 8601.
    ///
    /// For a topic with tombstones, use `.optional(.json)`.
    public static var json: Self {
        let (encoder, decoder) = (JSONEncoder(), JSONDecoder())
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        encoder.dateEncodingStrategy = .iso8601
        decoder.dateDecodingStrategy = .iso8601
        return json(encoder: encoder, decoder: decoder)
    }

    /// JSON with your own strategies. Do not change the encoder or the decoder afterwards.
    public static func json(encoder: JSONEncoder, decoder: JSONDecoder) -> Self {
        Self(
            encode: { KafkaBytes(try encoder.encode($0)) },
            decode: { try decoder.decode(Value.self, from: Data($0)) })
    }
}
