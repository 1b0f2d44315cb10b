internal import ApusPrimitives

/// Keeps the ids of the topics that a source writes to, and warns of one that has been replaced. A source does not send
/// again what such a topic has lost. It goes on, because a topic may be replaced on purpose.
///
/// Bound: it follows `topicLimit` topics.
struct SourceOutputs {
    private static let topicLimit = 2000
    private static let checkMilliseconds: Int64 = 10_000
    /// The ids are stored again after so many commits, so that a start need not read far back.
    private static let storeInterval = 1000

    private let topic: SourceTopic
    private let warn: @Sendable (String) -> Void
    /// With the position's own topic. Topic names are ASCII.
    private var ids: [String: String] = [:]
    /// Topic names are ASCII.
    private var nextCheck: [String: MonotonicTime] = [:]
    private var commitsUntilStore = 0

    init(_ topic: SourceTopic, warn: @escaping @Sendable (String) -> Void) {
        self.topic = topic
        self.warn = warn
    }

    mutating func load(_ stored: SourceTopic.Contents) async throws {
        let own = try await topic.backend.describe(topic.name).id
        ids = stored.topicIDs
        // A restore gives all topics new ids, and leaves them in step with the position.
        if ids[topic.name] != own { ids = ids.mapValues { _ in "" } }
        ids[topic.name] = own
        nextCheck = [:]
        commitsUntilStore = 0
    }

    /// Checks the topics of a commit, and adds the ids to it if they are due.
    mutating func note(_ output: inout EventOutput) async throws {
        let now = topic.backend.runtime.now
        let due = Set(output.parts.map(\.topic)).sorted().filter {
            nextCheck[$0] ?? now <= now && (ids[$0] != nil || ids.count < Self.topicLimit)
        }
        let facts = due.isEmpty ? [] : try await topic.backend.describe(due)
        for (name, found) in zip(due, facts) {
            nextCheck[name] = now.adding(milliseconds: Self.checkMilliseconds)
            let known = ids.updateValue(found.id, forKey: name)
            if known == found.id { continue }
            commitsUntilStore = 0
            guard known?.isEmpty == false else { continue }
            warn(
                "the topic \(name) has been created again, so it may lack what the source has sent before; to send "
                    + "all again, stop the source and reset its position")
        }
        if commitsUntilStore == 0 {
            topic.add(topicIDs: ids, to: &output)
            commitsUntilStore = Self.storeInterval
        }
        commitsUntilStore -= 1
    }
}
