internal import ApusMetadata
internal import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// Deletes topics by name or, from version 6, by id. Each is answered once, in the request's
    /// order. One that is given more than once, perhaps by name and by id, stays.
    ///
    /// - Parameters:
    ///   - version: of the request; before 3 there was no error code for "disabled".
    ///   - forwarding: a target that is gone is reported as deleted. A newer topic of its name stays.
    package func deleteTopics(
        _ request: DeleteTopicsRequest, version: Int16, forwarding: Forwarding? = nil
    ) -> Decision<DeleteTopicsResponse> {
        let earlier = EarlierTargets(forwarding)
        let targets =
            request.topicNames.map { earlier.correct(target(name: $0, id: .zero)) }
            + request.topics.map { earlier.correct(target(name: $0.name, id: $0.topicId)) }
        let ambiguous = repeated(in: targets)
        var answered: Set<DeletionTarget> = []
        var response = DeleteTopicsResponse()
        var records: [MetadataRecord] = []
        for target in targets where answered.insert(target).inserted {
            var result = DeleteTopicsResponse.DeletableTopicResult()
            (result.name, result.topicId) = (target.name, target.id)
            do throws(Refusal) {
                try checkDeletionEnabled(version)
                if ambiguous.contains(target) {
                    throw Refusal(
                        .invalidRequest,
                        "The topic occurs more than once in the request, by name or by id.")
                }
                if let problem = target.problem { throw problem }
                try checkDeletion(ofTopic: target.name ?? "")
                if case .deleted = target {
                    response.responses.append(result)
                    continue
                }
                guard records.count < Self.recordLimit else {
                    throw Refusal(
                        .policyViolation,
                        "One request can delete at most \(Self.recordLimit) topics.")
                }
                records.append(.removeTopic(.with { $0.topicId = target.id }))
            } catch {
                result.fail(error)
            }
            response.responses.append(result)
        }
        return Decision(response, records: records)
    }

    private func checkDeletionEnabled(_ version: Int16) throws(Refusal) {
        if settings.topicDeletionEnabled { return }
        throw Refusal(
            version < 3 ? .invalidRequest : .topicDeletionDisabled,
            "Topic deletion is disabled (delete.topic.enable=false).")
    }

    /// What a request means by a name or an id.
    private func target(name: String?, id: TopicID) -> DeletionTarget {
        switch (name, id) {
        case (nil, .zero): .unnamed
        case (let name?, .zero):
            image.topic(named: name).map { .topic($0.name, $0.id) } ?? .unknownName(name)
        case (nil, _): image.topic(id).map { .topic($0.name, $0.id) } ?? .unknownID(id)
        case (let name?, _): .namedTwice(name, id)
        }
    }
}

/// The topics that a request meant when it was first sent.
private struct EarlierTargets {
    private let ids: [ExactString: TopicID]
    private let names: [TopicID: String]

    init(_ forwarding: Forwarding?) {
        ids = forwarding?.targets ?? [:]
        names = Dictionary(ids.map { ($0.value, $0.key.text) }) { min($0, $1) }
    }

    /// What a target is to a request that may have been carried out before.
    func correct(_ target: DeletionTarget) -> DeletionTarget {
        switch target {
        case .topic(let name, let id): ids[name, default: id] == id ? target : .replaced(name)
        case .unknownName(let name): ids[name].map { .deleted(name, $0) } ?? target
        case .unknownID(let id): names[id].map { .deleted($0, id) } ?? target
        case .unnamed, .namedTwice, .deleted, .replaced: target
        }
    }
}

/// A topic that somebody asks to delete. Equal however it was given.
private enum DeletionTarget: Hashable {
    case topic(String, TopicID)
    case unknownName(String)
    case unknownID(TopicID)
    case unnamed
    /// One entry has a name and an id.
    case namedTwice(String, TopicID)
    /// It existed when the request was first sent, and is gone.
    case deleted(String, TopicID)
    /// Another topic had this name when the request was first sent.
    case replaced(String)

    static func == (left: Self, right: Self) -> Bool { left.identity == right.identity }
    func hash(into hasher: inout Hasher) { hasher.combine(identity) }

    private struct Identity: Hashable {
        let name: ExactString?
        let id: TopicID
        let isNamedTwice: Bool
    }

    private var identity: Identity {
        let isNamedTwice = if case .namedTwice = self { true } else { false }
        return Identity(name: name?.exact, id: id, isNamedTwice: isNamedTwice)
    }

    var name: String? {
        switch self {
        case .topic(let name, _), .unknownName(let name), .namedTwice(let name, _): name
        case .deleted(let name, _), .replaced(let name): name
        case .unknownID, .unnamed: nil
        }
    }

    var id: TopicID {
        switch self {
        case .topic(_, let id), .unknownID(let id), .namedTwice(_, let id), .deleted(_, let id): id
        case .unknownName, .unnamed, .replaced: .zero
        }
    }

    /// Why the deletion fails; nil where it succeeds.
    var problem: Refusal? {
        switch self {
        case .topic, .deleted: nil
        case .replaced(let name):
            // Not a success: a broker with old metadata may have been asked to delete the new topic.
            Refusal(
                .requestTimedOut,
                "Topic '\(name)' was deleted and created again while this request waited for the "
                    + "controller. The new topic was not deleted.")
        case .unknownName(let name):
            Refusal(.unknownTopicOrPartition, "There is no topic '\(name)'.")
        case .unknownID(let id): Refusal(.unknownTopicId, "No topic has the id \(id).")
        case .unnamed:
            Refusal(.invalidRequest, "Neither a topic's name nor its id is given.")
        case .namedTwice:
            Refusal(
                .invalidRequest, "A topic's name and its id are both given; one is expected.")
        }
    }
}
