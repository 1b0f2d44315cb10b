internal import ApusPrimitives
internal import ApusRecordFormat
internal import LogCore

/// An `EventLog` on a store: a name is a cursor, and every write is synced.
struct StoreBackend: EventBackend {
    /// One cursor in one topic.
    private struct Claim: Hashable {
        let store: ObjectIdentifier
        let name: String
        let topic: String
    }

    /// A cursor has one reader at a time. A second would repeat its work, so it waits.
    private static let claims = Watched<Set<Claim>>([])
    /// A large append is cut into pieces, because each piece is one batch.
    private static let pieceBytes = 1 << 20

    let base: LogStore
    let runtime: EventRuntime
    var store: LogStore? { base }

    func reportStall(_ message: String) { base.warn(message) }

    func ensure(_ topic: String, partitions: Int, keeping: Retention, isState: Bool) async throws {
        if let error = EventLogError(checking: topic) { throw error }
        var settings = isState ? TopicSettings.state : keeping.isCompacted ? .compacted : .init()
        settings.retention = keeping.age
        try await base.perform { [settings] in
            _ = try base.openTopic(topic, partitions: partitions, settings: settings)
        }
    }

    func ensure(_ request: TopicRequest) async throws {
        if let error = EventLogError(checking: request.name) { throw error }
        try await base.perform {
            var settings = TopicSettings()
            settings.cleanup = request.cleanup
            if request.usesAppendTime { settings.timestamps = .ofAppend }
            if let bytes = request.segmentBytes {
                settings.segmentBytes = max(bytes, settings.maximumBatchBytes)
            }
            if let milliseconds = request.retention {
                settings.retention = milliseconds < 0 ? nil : .milliseconds(milliseconds)
            } else if let model = try request.model.map(base.programTopic)?.settings,
                model.cleanup != .compact
            {
                settings.retention = model.retention
            }
            _ = try base.openTopic(
                request.name, partitions: max(request.partitions, 1), settings: settings)
        }
    }

    /// Every write of this backend waits for the disk.
    func requireSync(of topic: String) -> String? { nil }

    func describe(_ name: String) async throws -> TopicFacts { try await describe([name])[0] }

    func describe(_ names: [String]) async throws -> [TopicFacts] {
        try await base.perform {
            try names.map(base.programTopic).map {
                TopicFacts(id: $0.id, partitions: $0.partitionCount)
            }
        }
    }

    func grow(_ name: String, to partitions: Int) async throws {
        try await base.perform {
            let topic = try base.programTopic(name)
            guard topic.partitionCount < partitions else { return }
            try topic.addPartitions(upTo: partitions, movingKeys: true)
        }
    }

    func trim(before offsets: [Place: Int64]) async throws {
        try await base.perform {
            for (place, offset) in offsets.sorted(by: { $0.key < $1.key }) {
                try base.programTopic(place.topic).partition(place.partition)
                    .deleteRecords(before: offset)
            }
        }
    }

    func recordLimit(of name: String) async throws -> RecordLimit? {
        try await base.perform {
            let settings = try base.programTopic(name).settings
            return RecordLimit(
                bytes: settings.maximumBatchBytes, isAfterCompression: settings.compression != .none
            )
        }
    }

    func partition(of key: RecordBytes, among count: Int) -> Int? {
        key.bytes.partition(among: count)
    }

    /// A cursor does not keep that for each partition.
    func placesWithState(of name: String) async throws -> [Place] { [] }

    func deletesRecords(_ name: String) async throws -> Bool {
        try await base.perform {
            let settings = try base.programTopic(name).settings
            return settings.cleanup != .compact
                && (settings.retention != nil || settings.retentionBytes != nil)
        }
    }

    func isCompacted(_ name: String) async throws -> Bool? {
        try await base.perform { try base.programTopic(name).settings.cleanup != .delete }
    }

    func tombstoneRetention(of name: String) async throws -> Int64? {
        try await base.perform {
            try base.programTopic(name).settings.compaction.deletedKeyRetention.wholeMilliseconds
        }
    }

    func offsets(of name: String, at position: ReadPosition) async throws -> [Int64] {
        try await base.perform {
            let topic = try base.programTopic(name)
            let ends = try topic.stableEnds()
            if position == .latest { return ends }
            return try ends.indices.map { try topic.partition($0).offset(of: position) }
        }
    }

    func ends(of topic: String, partitions: Int, includingOpen: Bool) async throws -> [Int64] {
        Array(try await offsets(of: topic, at: .latest).prefix(partitions))
    }

    func gaps(of topic: String, below ends: [Int: Int64]) async throws -> [Int: OffsetGaps] {
        guard ends.values.contains(where: { OffsetGaps.mayExist(below: Offset($0)) }) else {
            return [:]
        }
        return try await base.perform {
            let gaps = try base.programTopic(topic).partitions.map { try $0.offsetGaps }
            return Dictionary(zip(0..., gaps)) { $1 }
        }
    }

    func positions(of name: String, in topic: String) async throws -> [Int: Int64] {
        try await base.perform {
            let cursor = try base.cursor(named: name)
            return try base.programTopic(topic).partitions.reduce(into: [:]) {
                positions, partition in
                positions[partition.index] = try cursor.position(of: partition)
            }
        }
    }

    func committedPositions(of name: String, in topic: String) async throws -> [Int:
        CommittedPosition]
    {
        let stored = try await positions(of: name, in: topic)
        // These are past a marker that has been deleted.
        let (offsets, hasState) = try await base.perform {
            let (cursor, topic) = (try base.cursor(named: name), try base.programTopic(topic))
            return (try cursor.begin(in: topic, at: .earliest), try cursor.hasState(in: topic))
        }
        var found: [Int: CommittedPosition] = [:]
        for (number, offset) in offsets.enumerated() where stored[number] != nil {
            found[number] = CommittedPosition(offset, by: .unknown)
            found[number]?.hasState = hasState
        }
        return found
    }

    func setPositions(of name: String, in topic: String, to offsets: [Int: Int64]) async throws {
        let claim = Claim(store: ObjectIdentifier(base), name: name, topic: topic)
        guard Self.claims.update({ $0.insert(claim).inserted }) else {
            throw EventLogError(.invalidArgument, "\(name) is reading \(topic)")
        }
        defer { Self.claims.update { _ = $0.remove(claim) } }
        try await base.perform {
            let (cursor, topic) = (try base.cursor(named: name), try base.programTopic(topic))
            for (index, offset) in offsets.sorted(by: { $0.key < $1.key }) {
                try cursor.reset(to: .offset(offset), in: try topic.partition(index))
            }
            try cursor.forgetState(in: topic)
        }
    }

    nonisolated(nonsending) func append(_ output: EventOutput) async throws {
        do {
            let isSmall = output.bytes < Self.pieceBytes
            let lists = try output.parts.flatMap { part in
                let topic = try base.topic(toWrite: part.topic)
                return (isSmall ? [part.records] : part.records.pieces(of: Self.pieceBytes)).map {
                    LogStore.Addressed($0, to: topic, partition: part.partition)
                }
            }
            try await base.appendSynced(lists)
        } catch {
            throw EventLogError.wrapping(error)
        }
    }

    nonisolated(nonsending) func commit(_ output: EventOutput, instance: String?) async throws {
        try await base.commit(output) { _ in }
    }

    nonisolated(nonsending) func read(
        _ request: ReadRequest,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws {
        guard case .named(let name, _) = request.start else {
            return try await body(try await StoreRecordFeed(base, request, runtime))
        }
        try await claiming([request.topic], as: name) {
            let feed = try await StoreRecordFeed(base, request, runtime)
            do { try await body(feed) } catch {
                try? await feed.commit()
                throw error
            }
            try await feed.commit()
        }
    }

    nonisolated(nonsending) func work(
        _ request: WorkRequest,
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws {
        // With the state, because an instance of another shape may have none of these inputs.
        let topics = request.topics + [request.claim?.stateTopic].compactMap(\.self)
        try await claiming(topics, as: request.name, onWait: request.claim?.onWait) {
            try await body(try await StoreWorkFeed(base, request, runtime))
        }
    }

    func isClaimed(_ topics: [String], as name: String) -> Bool {
        let claims = Self.claims.value
        return topics.contains {
            claims.contains(Claim(store: ObjectIdentifier(base), name: name, topic: $0))
        }
    }

    private nonisolated(nonsending) func claiming(
        _ topics: [String], as name: String, onWait: (@Sendable (String?) -> Void)? = nil,
        _ body: nonisolated(nonsending) () async throws -> Void
    ) async throws {
        let wanted = Set(topics.map { Claim(store: ObjectIdentifier(base), name: name, topic: $0) })
        func take(from claims: inout Set<Claim>) -> Void? {
            claims.isDisjoint(with: wanted) ? claims.formUnion(wanted) : nil
        }
        // Looking and taking are one step, or two that start together would both find it free.
        if Self.claims.update(take) == nil {
            onWait?("another instance is running; this one goes on when it has stopped")
            try await Self.claims.wait(take)
            onWait?(nil)
        }
        defer { Self.claims.update { $0.subtract(wanted) } }
        try await body()
    }
}

extension TopicSettings {
    /// For a job's state. Segments are small, because only closed ones are compacted.
    static var state: TopicSettings {
        var settings = TopicSettings.compacted
        (settings.indexesKeys, settings.segmentBytes) = (true, 64 << 20)
        return settings
    }
}

extension [NewRecord] {
    /// The records in order, in lists that end once they have `bytes`.
    func pieces(of bytes: Int) -> [[NewRecord]] {
        var (pieces, start, size): ([[NewRecord]], Int, Int) = ([], 0, 0)
        for index in indices {
            size += self[index].approximateSize
            if size < bytes { continue }
            pieces.append(Array(self[start...index]))
            (start, size) = (index + 1, 0)
        }
        if start < count { pieces.append(start == 0 ? self : Array(self[start...])) }
        return pieces
    }
}

extension LogStore {
    /// Like `topic`, but not for the store's own topics.
    func programTopic(_ name: String) throws -> Topic {
        if let error = EventLogError(checking: name) { throw error }
        return try topic(name)
    }

    /// Like `programTopic`, but it does not block. So a write takes its turn before it first suspends.
    fileprivate func topic(toWrite name: String) throws -> Topic {
        if let error = EventLogError(checking: name) { throw error }
        return try untouchedTopic(name)
    }

    /// Runs blocking calls on the store's threads, and translates their errors.
    func perform<Success: Sendable>(_ body: @escaping @Sendable () throws -> Success) async throws
        -> Success
    {
        do { return try await disk.run(body) } catch { throw EventLogError.wrapping(error) }
    }

    /// Writes the records in one transaction, with what `more` adds to it.
    nonisolated(nonsending) func commit(
        _ output: EventOutput, and more: (inout Transaction) throws -> Void
    ) async throws {
        do {
            try await transaction { transaction in
                for part in output.parts {
                    let topic = try topic(toWrite: part.topic)
                    if let index = part.partition {
                        try transaction.append(part.records, to: try topic.partition(index))
                    } else {
                        try transaction.append(part.records, to: topic)
                    }
                }
                try more(&transaction)
            }
        } catch {
            throw EventLogError.wrapping(error)
        }
    }
}

extension EventLogError {
    /// Translates a store's error. Others stay as they are.
    static func wrapping(_ error: any Error) -> any Error {
        guard let error = error as? LogStoreError else { return error }
        let isOutcomeUnknown =
            switch error {
            case .incomplete, .offline, .io, .closed: true
            default: false
            }
        return EventLogError(
            kind(of: error), "\(error)", isOutcomeUnknown: isOutcomeUnknown, cause: error)
    }

    private static func kind(of error: LogStoreError) -> Kind {
        switch error {
        case .invalidTopicName, .invalidCursorName, .invalidSettings, .keyRequired: .invalidArgument
        case .unknownTopic, .partitionOutOfRange: .unknownTopic
        case .offsetOutOfRange: .offsetOutOfRange
        case .recordTooLarge, .appendTooLarge: .tooLarge
        case .storageFull: .storageFull
        case .belongsToCluster: .denied
        case .locked: .fenced
        case .closed: .closed
        case .incomplete(_, let cause): kind(of: cause)
        default: .failed
        }
    }
}
