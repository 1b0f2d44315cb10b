internal import ApusPrimitives

/// The log of one replica. Its name alone may be that of an earlier or a later topic.
struct LogName: Sendable, Equatable {
    let partition: TopicPartition
    let topicID: TopicID
}
