package import ApusPrimitives
internal import ApusWireProtocol

/// What an operator asks of a cluster and changes in it: topics, their settings, groups and their
/// offsets.
///
/// Each call is done within the cluster's time limit, or all of them by the deadline that was
/// given, retries included. After a lost connection a change is sent again, so that it may have
/// been made although the answer says that there was nothing to do.
package struct Admin: Sendable {
    package let cluster: Cluster

    /// nil where each call has the cluster's time limit for itself.
    private let limit: MonotonicTime?

    package init(_ cluster: Cluster, by limit: MonotonicTime? = nil) {
        self.cluster = cluster
        self.limit = limit
    }

    /// When a call that begins now has to be done.
    var deadline: MonotonicTime { limit ?? cluster.deadline }

    /// An answer for one of several things that were asked for.
    package typealias Outcome<Value> = Result<Value, ClientError>

    /// Sends a change to the controller until it is taken or refused for good.
    ///
    /// - Parameter check: throws for a refusal.
    func change<Request: RequestMessage, Answer: Sendable>(
        _ make: @Sendable (_ timeoutMilliseconds: Int32) -> Request,
        _ check: @Sendable (Request.Response) throws -> Answer
    ) async throws -> Answer {
        let (deadline, turns) = (deadline, Turns())
        return try await cluster.retrying(by: deadline) {
            try await cluster.askController(turn: turns.next(), by: deadline) {
                let request = make(cluster.requestTimeout(by: deadline))
                return try check(try await $0.call(request, by: deadline))
            }
        }
    }

    /// Asks one broker, for what only that broker knows or does.
    func ask<Request: RequestMessage, Answer: Sendable>(
        _ request: Request, at broker: BrokerID,
        _ check: @Sendable (Request.Response) throws -> Answer
    ) async throws -> Answer {
        let deadline = deadline
        return try await cluster.retrying(by: deadline) {
            do {
                let connection = try await cluster.connection(
                    to: broker, for: .administration, by: deadline)
                return try check(try await connection.call(request, by: deadline))
            } catch ClientError.unlisted(let id) {
                // The id comes from the user, so it is probably wrong.
                throw ClientError.refused(.brokerNotAvailable, "broker \(id)")
            }
        }
    }

    /// Asks whichever broker answers.
    ///
    /// - Parameter limit: no attempt begins after it, though there may be time left.
    func ask<Request: RequestMessage, Answer: Sendable>(
        _ request: Request, retryingBy limit: MonotonicTime? = nil,
        _ check: @Sendable (Request.Response) throws -> Answer
    ) async throws -> Answer {
        let deadline = deadline
        return try await cluster.retrying(by: limit ?? deadline) {
            try await cluster.askAnyBroker(for: .administration, by: deadline) {
                try check(try await $0.call(request, by: deadline))
            }
        }
    }
}

extension Admin {
    /// Asks every broker for its part of a list, and tells which could not be asked.
    ///
    /// - Parameter needsBrokers: waits for a cluster that lists no broker, whose list would be empty.
    func askBrokers<Element: Sendable>(
        needsBrokers: Bool = false, by limit: MonotonicTime? = nil,
        _ ask:
            @escaping @Sendable (BrokerShare<BrokerID>) async throws -> Outcome<[Element]>
    ) async throws -> (elements: [Element], failures: [ClientError]) {
        let deadline = limit ?? self.deadline
        let response = try await cluster.retrying(by: deadline) {
            try await cluster.metadata(of: [], needsBrokers: needsBrokers, by: deadline)
        }
        let brokers = ClusterMetadata(response).brokers.map(\.id)
        let answers: [BrokerID: Outcome<[Element]>] = try await cluster.scatter(
            brokers, by: deadline,
            route: { keys in
                Dictionary(keys.map { ($0, .success($0)) }, uniquingKeysWith: { $1 })
            },
            ask: { share in [share.broker: try await ask(share)] })
        var elements: [Element] = []
        var failures: [ClientError] = []
        for broker in brokers {
            switch answers[broker] {
            case .success(let part)?: elements += part
            case .failure(let error)?: failures.append(error)
            case nil: break
            }
        }
        return (elements, failures)
    }
}

extension Admin {
    /// Throws if a response has fewer results than its request had parts.
    static func expect(_ count: Int, in results: some Collection, about subject: String) throws {
        if results.count < count { throw ClientError.omitted(subject) }
    }
}

extension Sequence {
    /// Groups of elements by their topic, topics and elements in order of appearance.
    func byTopic(_ topic: (Element) -> String) -> [(name: String, elements: [Element])] {
        var places: [ExactString: Int] = [:]
        var groups: [(name: String, elements: [Element])] = []
        for element in self {
            let name = topic(element)
            if let place = places[name] {
                groups[place].elements.append(element)
            } else {
                places[name] = groups.count
                groups.append((name, [element]))
            }
        }
        return groups
    }
}
