internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Creates topics on first use: those that a client asked about (`auto.create.topics.enable`), and
/// those in which coordinators keep their state.
struct TopicCreation: Sendable {
    let controller: any ControllerAccess
    let view: CurrentView
    let coordinatorTopics: [CoordinatorTopic]

    typealias Done = @Sendable ([ExactString: Refusal]) -> Void

    /// Asks the controller for `names`, with the broker's defaults; coordinators' topics have their own.
    /// `done` gets the failures, once what was created is visible. It is no failure if somebody else
    /// was faster, or if the client is over its quota: it asks again.
    ///
    /// - Parameter client: pays for ordinary topics with its `controller_mutation_rate`.
    func create(_ names: [String], for client: RequestOrigin.Client? = nil, done: @escaping Done) {
        var (ordinary, own) = (CreateTopicsRequest(), CreateTopicsRequest())
        for name in names.exactSet.sortedTexts {
            if let topic = coordinatorTopics.first(where: { $0.name == name }) {
                let image = view.now.image
                let live = image.brokers.keys.count { image.isActive($0) }
                own.topics.append(topic.creation(brokers: live))
                continue
            }
            ordinary.topics.append(withDefaults(name))
        }
        send(own, for: nil) { [ordinary] failures in
            send(ordinary, for: client) { done(failures.merging($0) { first, _ in first }) }
        }
    }

    /// As above, for one ordinary topic that the broker itself needs.
    func create(
        _ name: String, settings: [(String, String)], done: @escaping @Sendable (Refusal?) -> Void
    ) {
        var topic = withDefaults(name)
        topic.configs = settings.messages { ($0.name, $0.value) = ($1.0, $1.1) }
        send(.with { $0.topics = [topic] }, for: nil) { done($0[name]) }
    }

    /// As in Kafka, the controller's defaults count only where this broker sets none.
    private func withDefaults(_ name: String) -> CreateTopicsRequest.CreatableTopic {
        let settings = view.now.settings
        var topic = CreateTopicsRequest.CreatableTopic()
        topic.name = name
        topic.numPartitions = settings.isSet("num.partitions") ? settings.defaultPartitions : -1
        topic.replicationFactor = settings.defaultReplicationFactor ?? -1
        return topic
    }

    /// Sends the request as it is. `done` is as above.
    func send(
        _ request: CreateTopicsRequest, for client: RequestOrigin.Client?, done: @escaping Done
    ) {
        if request.topics.isEmpty { return done([:]) }
        let origin = RequestOrigin(version: CreateTopicsRequest.versions.upperBound, client: client)
        controller.call(request, from: origin) { result in
            var failures: [ExactString: Refusal] = [:]
            switch result {
            case .failure(let refusal):
                for topic in request.topics { failures[topic.name] = refusal }
            case .success(let response):
                for topic in response.topics {
                    let code = ErrorCode(rawValue: topic.errorCode) ?? .unknownServerError
                    if [.noError, .topicAlreadyExists, .throttlingQuotaExceeded].contains(code) {
                        continue
                    }
                    failures[topic.name] = Refusal(code, topic.errorMessage ?? "\(code)")
                }
            }
            done(failures)
        }
    }
}
