package import ApusPrimitives
package import ApusWireProtocol

/// What a broker adds to a client's request, so that a controller can tell when it is sent again.
///
/// The broker sends a request again when its response is lost, often to a new controller. That one has
/// only the metadata to see what the first attempt did. Kafka's controllers ignore the tagged field
/// that carries this, and Kafka's brokers do not send it.
package struct Forwarding: Equatable, Sendable {
    /// Far above the tags that Kafka assigns.
    private static let tag: UInt32 = 10_000

    /// Random, and the same in every attempt.
    package let id: UInt64
    /// What the request was about to change when the broker first sent it: topic ids by topic name,
    /// or an incarnation id by broker id. Empty in the first attempt.
    package var targets: [ExactString: UUID128] = [:]

    package init(id: UInt64) { self.id = id }

    /// The id for a topic that this request creates, by which a later attempt recognizes the topic.
    ///
    /// The high half of `random` stays, so a topic that is deleted and created again gets a new id.
    package func topicID(from random: TopicID) -> TopicID {
        let mixed = id ^ (random.high &* 0x9e37_79b9_7f4a_7c15)
        // The two top bits are the variant of a random UUID.
        return TopicID(high: random.high, low: (mixed >> 2) | (1 << 63))
    }

    /// Whether an attempt of this request created the topic.
    func hasCreated(_ topic: TopicID) -> Bool { topicID(from: topic) == topic }
}

// MARK: On the wire

extension Forwarding {
    /// nil where an Envelope's fields do not have it, or it is malformed.
    package init?(_ fields: [TaggedField]) {
        guard let field = fields.first(where: { $0.tag == Self.tag }) else { return nil }
        var reader = ByteReader(field.content)
        do throws(DecodeError) {
            id = UInt64(bitPattern: try reader.readInt64())
            for _ in 0..<(try reader.readCount(compact: true)) {
                let name = try reader.readString(compact: true)
                targets[name] = try reader.readUUID()
            }
        } catch {
            return nil
        }
    }

    package var field: TaggedField {
        var writer = ByteWriter()
        writer.write(id)
        writer.write(elementCount: targets.count, compact: true)
        for (name, target) in targets.sorted(by: { $0.key < $1.key }) {
            writer.write(string: name.text, compact: true)
            writer.write(target)
        }
        return TaggedField(tag: Self.tag, content: writer.finish())
    }
}
