package import ApusPrimitives
package import ApusWireProtocol

extension BrokerRegistrationRequest {
    /// Far above the tags that Kafka assigns. Its controllers ignore the field.
    private static let seenEpochTag: UInt32 = 10_000

    /// The epoch that this broker id had in the sender's metadata when it made the request, or `none`.
    /// nil where the sender does not say, as Kafka's brokers.
    package var seenEpoch: BrokerEpoch? {
        get {
            guard let field = unknownTaggedFields.first(where: { $0.tag == Self.seenEpochTag }),
                field.content.count == 8
            else { return nil }
            return BrokerEpoch(field.content.load(at: 0, as: Int64.self))
        }
        set {
            unknownTaggedFields.removeAll { $0.tag == Self.seenEpochTag }
            guard let newValue else { return }
            var writer = ByteWriter(capacity: 8)
            writer.write(newValue.rawValue)
            unknownTaggedFields.append(
                TaggedField(tag: Self.seenEpochTag, content: writer.finish()))
            unknownTaggedFields.sort { $0.tag < $1.tag }
        }
    }
}
