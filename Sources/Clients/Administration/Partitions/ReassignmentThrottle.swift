internal import ApusClient
package import ApusPrimitives

/// Limits the rate of reassignments with the settings that Kafka's tool uses (KIP-73).
///
/// Each topic lists the replicas that send and those that copy, and each of their brokers has a rate. The settings
/// outlive the moves, and would then slow down a replica that catches up. So they are removed again: the rates first,
/// because the lists tell a later run where rates are left. A list that is `*` stays as it is.
///
/// A broker's rate is removed only when no reassignment is left on it. An earlier rate is not
/// restored.
package struct ReassignmentThrottle {
    private static let sides = ["leader", "follower"]
    private static let topicsPerRequest = 200
    private static let pollMilliseconds: Int64 = 250

    /// An element of a topic's list.
    private struct Entry: Hashable, Comparable {
        let partition: PartitionIndex
        let broker: BrokerID

        static func < (left: Entry, right: Entry) -> Bool {
            (left.partition, left.broker) < (right.partition, right.broker)
        }
    }

    private let session: any AdminSession
    /// Only their entries are removed.
    private var partitions: Set<TopicPartition>
    /// Those that this run gave a rate.
    private var brokers: Set<BrokerID> = []

    package init(_ session: any AdminSession, partitions: Set<TopicPartition>) {
        (self.session, self.partitions) = (session, partitions)
    }

    /// Also removes what an earlier run has left for these partitions.
    package mutating func include(_ others: [TopicPartition]) { partitions.formUnion(others) }

    package mutating func apply(bytesPerSecond: Int64, to steps: [ReassignmentPlan.Step])
        async throws
    {
        let byTopic = Dictionary(grouping: steps, by: \.partition.topic)
        for (topic, lists) in try await lists(of: byTopic.keys.sorted()) {
            var wanted = lists
            for step in byTopic[topic] ?? [] {
                let added = step.target.filter { !step.current.contains($0) }
                for (side, brokers) in [step.current, added].enumerated() where !added.isEmpty {
                    wanted[side]?.formUnion(
                        brokers.map { Entry(partition: step.partition.partition, broker: $0) })
                    self.brokers.formUnion(brokers)
                }
            }
            try await write(wanted, over: lists, of: topic)
        }
        try await setRates(of: brokers, to: bytesPerSecond)
    }

    /// Returns false if `isInterrupted` was true first. The time limit starts again, as moves may take hours.
    package func waitForMoves(until isInterrupted: () -> Bool) async throws -> Bool {
        while try await session.admin.reassignments().contains(where: {
            partitions.contains($0.partition)
        }) {
            await session.cluster.pause(milliseconds: Self.pollMilliseconds)
            session.restartTimeout()
            if isInterrupted() { return false }
        }
        return true
    }

    /// Removes what no reassignment needs any more. Returns whether there was anything.
    package func release() async throws -> Bool {
        let moving = try await session.admin.reassignments()
        let done = partitions.subtracting(moving.map(\.partition))
        var idle = brokers
        var changes: [(topic: String, old: [Set<Entry>?], new: [Set<Entry>?])] = []
        for (topic, lists) in try await lists(of: Set(done.map(\.topic)).sorted()) {
            let kept = lists.map { list in
                list?.filter { entry in
                    guard done.contains(TopicPartition(topic: topic, partition: entry.partition))
                    else { return true }
                    idle.insert(entry.broker)
                    return false
                }
            }
            if kept != lists { changes.append((topic, lists, kept)) }
        }
        try await setRates(of: idle.subtracting(moving.flatMap(\.replicas)), to: nil)
        for change in changes { try await write(change.new, over: change.old, of: change.topic) }
        return !idle.isEmpty
    }

    private func setRates(of brokers: Set<BrokerID>, to rate: Int64?) async throws {
        let changes = Self.sides.map { side -> SettingChange in
            let name = "\(side).replication.throttled.rate"
            return rate.map { .set(name: name, value: "\($0)") } ?? .reset(name: name)
        }
        if brokers.isEmpty { return }
        for broker in try await session.admin.brokers() where brokers.contains(broker.id) {
            session.restartTimeout()
            try await session.admin.alter(.broker(broker.id), changes)
        }
    }

    /// Each topic's list for each side, nil for `*`. Leaves out topics that were deleted.
    private func lists(of topics: [String]) async throws -> [(String, [Set<Entry>?])] {
        var found: [(String, [Set<Entry>?])] = []
        for start in stride(from: 0, to: topics.count, by: Self.topicsPerRequest) {
            let page = Array(topics[start...].prefix(Self.topicsPerRequest))
            session.restartTimeout()
            let described = try await session.admin.settings(of: page)
            for topic in page {
                if case .failure(.missing)? = described[topic] { continue }
                let settings = try described[topic]?.get() ?? []
                let lists = Self.sides.map { side in
                    Self.entries(settings.first { $0.name == Self.list(of: side) }?.value ?? "")
                }
                found.append((topic, lists))
            }
        }
        return found
    }

    private func write(_ new: [Set<Entry>?], over old: [Set<Entry>?], of topic: String) async throws
    {
        var changes: [SettingChange] = []
        for (side, name) in Self.sides.map(Self.list).enumerated() where new[side] != old[side] {
            let texts = (new[side] ?? []).sorted().map { "\($0.partition):\($0.broker)" }
            changes.append(
                texts.isEmpty
                    ? .reset(name: name) : .set(name: name, value: texts.joined(separator: ",")))
        }
        if changes.isEmpty { return }
        session.restartTimeout()
        do { try await session.admin.alter(.topic(topic), changes) } catch ClientError.missing {}
    }

    private static func list(of side: String) -> String { "\(side).replication.throttled.replicas" }

    private static func entries(_ text: String) -> Set<Entry>? {
        let text = text.filter { !$0.isWhitespace }
        if text == "*" { return nil }
        return Set(
            text.split(separator: ",").compactMap { element in
                let numbers = element.split(separator: ":").compactMap { Int32($0) }
                guard numbers.count == 2 else { return nil }
                return Entry(partition: PartitionIndex(numbers[0]), broker: BrokerID(numbers[1]))
            })
    }
}
