internal import ApusPrimitives

/// A partition's log no longer has the offset that the consumer had come to.
public struct DataLoss: Sendable, Hashable, CustomStringConvertible {
    /// The reason. Later releases may add reasons, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The reason in words.
        public let description: String

        /// A new leader lacks records that the consumer has read (KIP-320).
        public static let truncated = Kind(description: "the log was truncated")
        /// The offset is outside the log, usually because retention has deleted it.
        public static let outOfRange = Kind(description: "the offset is out of range")
        /// The topic was deleted and created again.
        public static let topicRecreated = Kind(description: "the topic was created again")
    }

    /// The reason.
    public let kind: Kind
    /// The partition.
    public let partition: KafkaPartition
    /// The offset that was to be read next.
    public let offset: Int64
    /// The offset at which reading goes on.
    public let resumeOffset: Int64

    init(kind: Kind, partition: TopicPartition, offset: Offset, resumeOffset: Offset) {
        (self.kind, self.partition) = (kind, KafkaPartition(partition))
        (self.offset, self.resumeOffset) = (offset.rawValue, resumeOffset.rawValue)
    }

    /// A sentence for a log.
    public var description: String {
        "partition \(partition) goes on at offset \(resumeOffset), not \(offset): \(kind)"
    }
}
