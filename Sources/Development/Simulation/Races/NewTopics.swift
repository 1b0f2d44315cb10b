internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// Creates a topic, commits an offset for it as early as it can, and deletes it, over and over.
///
/// It checks that a coordinator returns the offset that it has just accepted. It makes no progress if a topic does
/// not exist although its creation succeeded.
///
/// `@unchecked Sendable`: see `SideClient`.
final class NewTopics: SideClient, @unchecked Sendable {
    private enum Creation { case underWay, succeeded, unknown }

    private var creation = Creation.unknown
    private var attempts = 0
    private var topic: String { "new-\(progress)" }
    private static let offset: Int64 = 7

    init(in scene: ClusterScene, seed: UInt64) {
        super.init("new-topics", pace: 20...400, in: scene, seed: seed)
    }

    override func step() {
        (creation, attempts) = (.underWay, 0)
        let topic = topic
        link.askAnyone(CreateTopicsRequest(topic, partitions: 1), version: 7) { [self] result in
            let code = try? result.get().topics.first?.errorCode
            // Too few nodes may be up, and an earlier request may have created it.
            let isCreated = succeeded(
                code, "CreateTopics", allowing: [.invalidReplicationFactor, .topicAlreadyExists])
            if topic == self.topic { creation = isCreated ? .succeeded : .unknown }
        }
        commit()
    }

    private func commit() {
        let term = scene.nodes.coordinator(of: name)
        let request = OffsetCommitRequest(Self.offset, of: topic, for: name)
        link.ask(term?.leader ?? -1, request, version: 8) { [self] result in
            let code = try? result.get().topics.first?.partitions.first?.errorCode
            if succeeded(code, "a commit") { return fetch(in: term) }
            attempts += 1
            if creation == .unknown, attempts > 10 { return stepLater() }
            link.later(attempts < 20 ? 0...2 : 20...200) { [self] in commit() }
        }
    }

    private func fetch(in term: CoordinatorTerm?) {
        let request = OffsetFetchRequest(of: topic, for: name)
        link.ask(term?.leader ?? -1, request, version: 7) { [self] result in
            if let response = try? result.get(), response.errorCode == 0,
                let found = response.topics.first?.partitions.first, found.errorCode == 0
            {
                let isReplaced = term != scene.nodes.coordinator(of: name)
                scene.judge.require(
                    found.committedOffset == Self.offset
                        || scene.judge.excuse(.deposedCoordinatorOffset, if: isReplaced),
                    "\(name): the coordinator has forgotten the offset of \(topic) at once")
            }
            delete()
        }
    }

    private func delete() {
        link.askAnyone(DeleteTopicsRequest(topic), version: 5) { [self] result in
            let code = try? result.get().responses.first?.errorCode
            guard
                succeeded(code, "DeleteTopics")
                    || code == ErrorCode.unknownTopicOrPartition.rawValue
            else { return link.later(20...200) { [self] in delete() } }
            progress += 1
            stepLater()
        }
    }
}
