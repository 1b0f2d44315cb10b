internal import ApusClient
internal import ApusEvents
internal import ApusPrimitives
internal import LogCore

/// A client, with what all of its `EventLog`s remember together.
struct Session: Sendable {
    /// Topic names are ASCII.
    ///
    /// Bound: the topics that the program writes to, and `TransactionID.limit` ids for each name.
    struct Memory: Sendable {
        /// Stands for the instance's name if the program gives none.
        let randomName: String
        var existing: Set<String> = []
        /// The topics that this client's transactions have written to.
        var transacted: Set<String> = []
        var idsInUse: Set<String> = []
        /// The client cannot use an id again once it has been fenced.
        var retiredIDs: Set<String> = []
    }

    let kafka: Kafka
    let runtime: EventRuntime
    let memory: Watched<Memory>

    init(_ kafka: Kafka, _ runtime: EventRuntime) throws {
        (self.kafka, self.runtime) = (kafka, runtime)
        do {
            memory = try kafka.attachment {
                Watched(Memory(randomName: "\(UUID128.random(runtime.world.random))"))
            }
        } catch {
            throw EventLogError.translating(error)
        }
    }

    /// The client's, with the log's rules for what is read and where reading begins.
    var consumerSettings: ConsumerSettings {
        var settings = kafka.settings.consumer
        (settings.readsCommitted, settings.resetsOutOfRange, settings.start) = (
            true, false, .earliest
        )
        return settings
    }

    /// Waits for a broker that is still starting. The client's administration would fail at once.
    nonisolated(nonsending) func awaitStart() async throws {
        try await translating { try await kafka.cluster.awaitStart() }
    }

    func describe(_ topic: String) async throws -> TopicFacts {
        if let error = EventLogError(checking: topic) { throw error }
        try await awaitStart()
        let wasKnown = memory.value.existing.contains(topic)
        var attemptsLeft = wasKnown ? 10 : 1
        while true {
            do {
                let info = try await translating { try await kafka.admin.describeTopic(topic) }
                return TopicFacts(id: info.id ?? "", partitions: info.partitions.count)
            } catch let error as EventLogError where error.kind == .unknownTopic {
                // Another broker than the one that listed a new topic may not know it yet.
                attemptsLeft -= 1
                if attemptsLeft > 0 {
                    try await runtime.sleep(milliseconds: 100)
                    continue
                }
                memory.update { _ = $0.existing.remove(topic) }
                throw error
            }
        }
    }

    /// Keeps a producer from creating a missing topic, which would get the cluster's retention.
    func require(_ topic: String, asksAgain: Bool = false) async throws {
        if !asksAgain, memory.value.existing.contains(topic) { return }
        _ = try await describe(topic)
        noteExisting(topic)
    }

    func noteExisting(_ topic: String) {
        kafka.neverCreate(topic)
        memory.update { _ = $0.existing.insert(topic) }
    }

    func places(of topic: String) async throws -> [Place] {
        (0..<(try await describe(topic).partitions)).map { Place(topic, $0) }
    }

    /// Where readers stop now.
    ///
    /// A commit returns before its markers are written. So in a topic that this client's transactions
    /// have written to, the end is the high watermark, and a reader waits for the markers below it.
    func ends(of places: [Place], waitsForTransactions: Bool = false) async throws -> [Place: Int64]
    {
        let transacted = memory.value.transacted
        let groups = Dictionary(grouping: places) {
            !waitsForTransactions && !transacted.contains($0.topic)
        }
        var ends: [Place: Int64] = [:]
        for isStable in [true, false] {
            guard let places = groups[isStable] else { continue }
            let found = try await translating {
                try await kafka.ends(of: places.map(KafkaPartition.init), isStable: isStable)
            }
            for (partition, end) in found { ends[partition.place] = end }
        }
        return ends
    }

    /// Writes the records in one transaction, with what `more` adds to it. Throws the client's errors.
    ///
    /// After a cancellation it goes on for a few seconds. A commit that is cut short can leave its
    /// transaction open, which holds up every reader until `transaction.timeout.ms`.
    ///
    /// - Returns: the offset after the last record of each part that names its partition.
    func commit(
        _ output: EventOutput, as id: TransactionID,
        and more: @escaping @Sendable (KafkaTransaction) async throws -> Void
    ) async throws -> [Place: Int64] {
        try Task.checkCancellation()
        try await kafka.cluster.awaitStart()
        let writing = runtime.task { try await write(output, as: id, and: more) }
        let limit = Watched<Task<Void, any Error>?>(nil)
        defer { limit.value?.cancel() }
        return try await withTaskCancellationHandler {
            try await writing.value
        } onCancel: {
            limit.update {
                $0 = runtime.task {
                    try await runtime.sleep(milliseconds: 5000)
                    writing.cancel()
                }
            }
        }
    }

    private func write(
        _ output: EventOutput, as id: TransactionID,
        and more: (KafkaTransaction) async throws -> Void
    ) async throws -> [Place: Int64] {
        for part in output.parts { try await require(part.topic) }
        memory.update { $0.transacted.formUnion(output.parts.map(\.topic)) }
        var last: [Place: Delivery] = [:]
        try await kafka.transaction(id: id.text) { transaction in
            for part in output.parts {
                let delivery = try await transaction.enqueue(all: RecordBulk(part))
                if let number = part.partition { last[Place(part.topic, number)] = delivery }
            }
            try await more(transaction)
        }
        var ends: [Place: Int64] = [:]
        for (place, delivery) in last.sorted(by: { $0.key < $1.key }) {
            ends[place] = (try? await delivery.receipt())?.offset.map { $0 + 1 }
        }
        return ends
    }
}

/// A transactional id that one task has borrowed: a name, the instance's name and the lowest free number.
/// A restarted instance takes the same ids, which aborts what its predecessor has left open.
struct TransactionID: Sendable {
    /// How many transactions of one name run at once. Further ones wait.
    static let limit = 16

    let text: String
    /// The file that names this id for a successor, if there is one.
    var file: MemberFile?
    private let memory: Watched<Session.Memory>

    init(for name: String, instance: String?, _ session: Session) async throws {
        memory = session.memory
        text = try await memory.wait { memory in
            let prefix = "\(name)-\(instance ?? memory.randomName)"
            let retired = memory.retiredIDs
            let usable = (0...).lazy.map { "\(prefix)-\($0)" }.filter { !retired.contains($0) }
            let inUse = memory.idsInUse
            guard let id = usable.prefix(Self.limit).first(where: { !inUse.contains($0) }) else {
                return nil
            }
            memory.idsInUse.insert(id)
            return id
        }
    }

    /// Returns this id, which takes the place of `old` in its file.
    func replacing(_ old: TransactionID) -> TransactionID {
        var new = self
        new.file = old.file
        new.file?.update { $0.transactionalID = text }
        return new
    }

    func release() { memory.update { _ = $0.idsInUse.remove(text) } }
    func retire() { memory.update { _ = $0.retiredIDs.insert(text) } }
}
