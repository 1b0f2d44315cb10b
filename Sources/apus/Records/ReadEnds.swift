internal import ApusClient
internal import ApusPrimitives

/// Where a command stops reading: at the ends that its partitions had when it began.
///
/// An open transaction hides every record after its first from a reader of committed records, also
/// those of other producers. So the read waits for it, and fails if it stays open for `--timeout`.
/// The transaction may have written more meanwhile, to any partition, so the ends then move once.
struct ReadEnds {
    /// Most transactions end sooner, and need no note.
    private static let silentMilliseconds: Int64 = 1000

    private(set) var offsets: [TopicPartition: Offset]
    /// Whether `move` is still due. The consumer then also needs the partitions that are at their ends.
    private(set) var mayMove = false
    /// The last stable offsets, as last seen, of the partitions in which they are before the end.
    private var stable: [TopicPartition: Offset] = [:]
    /// Since when nothing but open transactions has held up the read.
    private var heldSince: MonotonicTime?
    private var hasNoted = false

    static func of(_ partitions: [TopicPartition], readsCommitted: Bool, _ admin: Admin)
        async throws -> ReadEnds
    {
        var ends = ReadEnds(try await RecordPlace.query(.latest).offsets(of: partitions, admin))
        if readsCommitted { ends.stable = try await ends.stableOffsets(of: partitions, admin) }
        ends.mayMove = !ends.stable.isEmpty
        return ends
    }

    private init(_ offsets: [TopicPartition: Offset]) { self.offsets = offsets }

    /// For the consumer.
    var readEnd: ReadEnd {
        .offsets(
            Dictionary(uniqueKeysWithValues: offsets.map { (KafkaPartition($0), $1.rawValue) }))
    }

    /// To be called whenever the consumer has nothing to deliver. Throws once open transactions have
    /// held up all of these partitions for too long.
    ///
    /// - Parameter positions: of the partitions that the command is waiting for.
    nonisolated(nonsending) mutating func checkWait(
        at positions: [KafkaPartition: GroupOffset], _ session: ClusterSession
    ) async throws {
        if stable.isEmpty { return }
        let all = Dictionary(uniqueKeysWithValues: positions.map { ($0.base, Offset($1.offset)) })
        try await checkWait(at: all.filter { $1 < offsets[$0] ?? $1 }, session)
    }

    /// To be called when the consumer has reached the ends. If a transaction was open at the start, the
    /// last stable offsets become the ends.
    ///
    /// - Returns: the new ends of the consumer's partitions that have more to read.
    nonisolated(nonsending) mutating func move(
        _ consumer: KafkaConsumer, _ session: ClusterSession
    ) async throws -> [KafkaPartition: Int64] {
        guard mayMove else { return [:] }
        mayMove = false
        let found = try await RecordPlace.query(.latestStable).offsets(
            of: Array(offsets.keys), Admin(session.cluster))
        var moved: [KafkaPartition: Int64] = [:]
        for (partition, offset) in found {
            guard let before = offsets[partition], before < offset else { continue }
            offsets[partition] = offset
            moved[KafkaPartition(partition)] = offset.rawValue
        }
        consumer.moveEnds(to: moved)
        let owned = Set(consumer.assignment)
        return moved.filter { owned.contains($0.key) }
    }

    /// Returns once no open transaction hides a record of these partitions.
    nonisolated(nonsending) mutating func awaitTransactions(
        in partitions: Set<TopicPartition>, _ session: ClusterSession
    ) async throws {
        while stable.keys.contains(where: partitions.contains) {
            await session.cluster.pause(milliseconds: 100)
            try await checkWait(at: stable.filter { partitions.contains($0.key) }, session)
        }
    }

    private nonisolated(nonsending) mutating func checkWait(
        at positions: [TopicPartition: Offset], _ session: ClusterSession
    ) async throws {
        if holds(positions) {
            // The session's deadline may have passed while records were read.
            stable = try await stableOffsets(of: Array(stable.keys), Admin(session.cluster))
        }
        guard holds(positions), let partition = positions.keys.min(), let offset = stable[partition]
        else {
            heldSince = nil
            return
        }
        let now = session.cluster.clock.monotonic()
        let waited = now.milliseconds(since: heldSince ?? now)
        heldSince = heldSince ?? now
        let cause = "an open transaction in \(partition) at offset \(offset)"
        if waited >= session.cluster.deadline.milliseconds(since: now) {
            throw ClientError.invalid(
                "\(cause) hides the records after it; raise --timeout to wait longer, or see "
                    + "apus transaction list")
        }
        if waited >= Self.silentMilliseconds, !hasNoted {
            session.note("waiting for \(cause)")
            hasNoted = true
        }
    }

    /// Whether each of these positions has reached an open transaction.
    private func holds(_ positions: [TopicPartition: Offset]) -> Bool {
        !positions.isEmpty
            && positions.allSatisfy { partition, position in
                stable[partition].map { $0 <= position } ?? false
            }
    }

    private func stableOffsets(of partitions: [TopicPartition], _ admin: Admin) async throws
        -> [TopicPartition: Offset]
    {
        try await RecordPlace.query(.latestStable).offsets(of: partitions, admin).filter {
            $1 < offsets[$0] ?? $1
        }
    }
}
