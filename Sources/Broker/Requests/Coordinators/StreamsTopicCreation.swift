internal import ApusCoordination
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// Creates the internal topics of streams groups. Every heartbeat of every member asks for them until they
/// exist, so a topic is not asked for again while its request runs, or for a while after it has failed.
final class StreamsTopicCreation: Sendable {
    /// The most topics that are remembered. Beyond that, topics wait for a later heartbeat.
    private static let limit = 10_000

    private enum Attempt {
        case running
        case failed(String, until: MonotonicTime)

        func isOver(at now: MonotonicTime) -> Bool {
            if case .failed(_, let until) = self { now >= until } else { false }
        }
    }

    private let creation: TopicCreation
    private let world: World
    private let attempts = Mutex<[ExactString: Attempt]>([:])

    init(_ creation: TopicCreation, world: World) {
        self.creation = creation
        self.world = world
    }

    /// Starts creating the topics in the client's name, and does not wait.
    ///
    /// - Parameter retryMilliseconds: how long a failure is remembered.
    /// - Returns: the failures that are remembered, each with its topic's name.
    func create(
        _ topics: [CreateTopicsRequest.CreatableTopic], for client: RequestOrigin.Client,
        retryMilliseconds: Int64
    ) -> [String] {
        let now = world.clock.monotonic()
        var (request, failures) = (CreateTopicsRequest(), [String]())
        attempts.withLock { attempts in
            if attempts.count + topics.count > Self.limit {
                attempts = attempts.filter { !$0.value.isOver(at: now) }
            }
            for topic in topics {
                if let attempt = attempts[topic.name], !attempt.isOver(at: now) {
                    if case .failed(let text, _) = attempt { failures.append(text) }
                } else if attempts.count < Self.limit {
                    attempts[topic.name] = .running
                    request.topics.append(topic)
                }
            }
        }
        let names = request.topics.map(\.name)
        creation.send(request, for: client) { [self] refusals in
            finish(names, refusals, retryMilliseconds: retryMilliseconds)
        }
        return failures
    }

    private func finish(
        _ names: [String], _ refusals: [ExactString: Refusal], retryMilliseconds: Int64
    ) {
        let until = world.clock.monotonic().adding(milliseconds: retryMilliseconds)
        // A message may quote a setting of any length.
        let texts = names.map { name in refusals[name].map { "\(name) (\($0.message.prefix(300)))" }
        }
        attempts.withLock { attempts in
            for (name, text) in zip(names, texts) {
                attempts[name] = text.map { .failed($0, until: until) }
            }
        }
        if let first = texts.compactMap(\.self).first {
            world.log(.warn, "cannot create an internal topic of a streams group: \(first)")
        }
    }
}
