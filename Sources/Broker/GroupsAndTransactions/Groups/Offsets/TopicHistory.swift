package import ApusPrimitives

/// Tells offsets of the topics that there are from those of deleted topics, of whose names some are
/// in use again.
///
/// Records say which topic an offset is of by its id. Where they do not
/// (`CommittedOffset.topicID`), it is of the topic that had the name when the groups' log was
/// loaded.
package struct TopicHistory: Sendable {
    /// Topic ids by name: when the loading began, and now.
    private let loaded: SharedMap<ExactString, TopicID>
    package var current: SharedMap<ExactString, TopicID>
    /// The end of the groups' log when it had been loaded.
    var loadedEnd = Offset.zero

    init(loaded: SharedMap<ExactString, TopicID>) {
        self.loaded = loaded
        current = loaded
    }

    private func topicID(of offset: CommittedOffset, in topic: String) -> TopicID {
        offset.topicID == .zero ? loaded[topic] ?? .zero : offset.topicID
    }

    /// Whether the offset is of the topic that has the name now.
    package func isCurrent(_ offset: CommittedOffset, of topic: String) -> Bool {
        topicID(of: offset, in: topic) == current[topic] ?? .zero
    }

    /// Whether the offset is of a topic that was deleted for certain.
    ///
    /// One that was never seen here may only be missing, in metadata that were restored from an old
    /// copy: its offsets count for nothing, and stay as long as any.
    func isDeleted(_ offset: CommittedOffset, of topic: String) -> Bool {
        if isCurrent(offset, of: topic) { return false }
        return offset.topicID == .zero || offset.topicID == loaded[topic]
            || offset.position >= loadedEnd
    }
}
