package import ApusPrimitives
package import ApusWireProtocol

/// What a stretch of the metadata log changed: whoever follows the log works on that and on nothing
/// else.
package struct MetadataChanges: Equatable, Sendable {
    package enum TopicChange: Sendable {
        case made
        /// Its partitions, its archive or its settings are not the same.
        case changed
        case removed
    }

    /// A topic that was made and removed within the stretch is not in here: nobody has seen it.
    private var topics: [TopicID: TopicChange] = [:]
    /// Those: a broker that was away may have their logs. Changes are equal without them.
    package var unseenTopics: Set<TopicID> { unseen.topics }
    private var unseen = Unseen()

    private struct Unseen: Equatable, Sendable {
        var topics: Set<TopicID> = []
        static func == (left: Self, right: Self) -> Bool { true }
    }

    /// Settings of a broker, or of all of them, were set or taken away.
    package private(set) var hasBrokerSettings = false

    package init() {}

    /// How `new` differs from `old`, however it came about: looks at every topic.
    package init(from old: MetadataImage, to new: MetadataImage) {
        for id in old.topics.keys where new.topics[id] == nil { topics[id] = .removed }
        for topic in new.topics.values {
            let resource = ConfigResource(.topic, topic.name)
            if let before = old.topics[topic.id] {
                let isSame =
                    before == topic
                    && old.configuration(of: resource) == new.configuration(of: resource)
                if !isSame { topics[topic.id] = .changed }
            } else {
                topics[topic.id] = .made
            }
        }
        hasBrokerSettings = !old.brokerSettings.elementsEqual(new.brokerSettings, by: ==)
    }

    package var isEmpty: Bool { topics.isEmpty && !hasBrokerSettings }

    /// The topics with that change, ascending by id.
    package func topics(_ change: TopicChange) -> [TopicID] {
        topics.filter { $0.value == change }.keys.sorted()
    }

    /// Takes note of a record that has just been applied to `image`.
    package mutating func note(_ record: MetadataRecord, in image: MetadataImage) {
        switch record {
        case .topic(let record): topics[record.topicId] = .made
        case .removeTopic(let record): noteRemoval(of: record.topicId)
        case .partition(let record): noteChange(of: record.topicId)
        case .partitionChange(let record): noteChange(of: record.topicId)
        case .topicArchive(let record): noteChange(of: record.topicId)
        case .archiveHead(let record): noteChange(of: record.topicId)
        case .config(let record):
            switch ConfigResourceType(rawValue: record.resourceType) {
            case .topic:
                if let id = image.topicIDs[record.resourceName] { noteChange(of: id) }
            case .broker: hasBrokerSettings = true
            case .brokerLogger, .clientMetrics, .group, nil: break
            }
        default: break
        }
    }

    private mutating func noteRemoval(of topic: TopicID) {
        if topics[topic] == .made {
            topics[topic] = nil
            unseen.topics.insert(topic)
        } else {
            topics[topic] = .removed
        }
    }

    private mutating func noteChange(of topic: TopicID) {
        if topics[topic] == nil { topics[topic] = .changed }
    }

    /// Adds what came after.
    package mutating func append(_ later: MetadataChanges) {
        hasBrokerSettings = hasBrokerSettings || later.hasBrokerSettings
        unseen.topics.formUnion(later.unseen.topics)
        for (id, change) in later.topics {
            switch (topics[id], change) {
            case (_, .removed): noteRemoval(of: id)
            case (.made, _): break
            default: topics[id] = change
            }
        }
    }
}

extension MetadataImage {
    fileprivate var brokerSettings: [(ConfigResource, ResourceConfiguration)] {
        configuredResources.filter { $0.type == .broker }.map { ($0, configuration(of: $0)) }
    }
}
