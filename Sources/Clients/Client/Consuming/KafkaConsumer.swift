internal import ApusPrimitives
internal import Synchronization

/// Steers a running consumer. Any task may use it, including the hooks.
///
/// After the consumer's scope has ended, the methods that throw throw `closed`, and the others do
/// nothing.
public struct KafkaConsumer: Sendable {
    let driver: ConsumerDriver

    /// How many connections it has read over. It rises before any record of a new one is delivered.
    package var connectionCount: Int { driver.requests.sourceCount }
    /// A hook does not know how far the loop has come with what it holds.
    var isOfHook = false

    /// The partitions that the consumer owns, in order.
    public var assignment: [KafkaPartition] {
        driver.state.withLock { $0.machine.fetcher.partitions }.map(KafkaPartition.init)
    }

    /// The next offset that the loop will get from each partition. A partition is missing while its
    /// offset is being looked up.
    public var positions: [KafkaPartition: GroupOffset] {
        driver.state.withLock { state in
            var positions: [KafkaPartition: GroupOffset] = [:]
            for reader in state.machine.fetcher.readers {
                positions[KafkaPartition(reader.partition)] = reader.position.map(
                    reader.groupOffset)
            }
            return positions
        }
    }

    /// Who the consumer is in its group at this moment. nil without a group, before it has joined,
    /// and after it has lost its partitions.
    public var groupMetadata: GroupMetadata? {
        driver.state.withLock { $0.machine.group?.metadata }
    }

    // MARK: What is read

    /// Goes on reading a partition from another place. What was read ahead is dropped.
    ///
    /// - Throws: `notAssigned` unless the consumer owns the partition.
    public func seek(_ partition: KafkaPartition, to start: ReadStart) throws {
        try driver.perform { machine, _ throws(ConsumerFailure) in
            try machine.seek(partition.base, to: start)
        }
    }

    /// Goes back to the group's committed offsets in all partitions, as is needed after an aborted
    /// transaction. A partition that has none goes back to where its reading began.
    public func seekToCommitted() {
        try? driver.perform { machine, _ throws(ConsumerFailure) in try machine.seekToCommitted() }
    }

    /// Delivers nothing from these partitions until they are resumed or assigned again. Partitions
    /// that the consumer does not own are ignored.
    public func pause(_ partitions: [KafkaPartition]) {
        driver.step { state, _ in state.machine.fetcher.setPaused(true, partitions.map(\.base)) }
    }

    /// Goes on with paused partitions.
    public func resume(_ partitions: [KafkaPartition]) {
        driver.step { state, _ in state.machine.fetcher.setPaused(false, partitions.map(\.base)) }
    }

    /// Moves the `ReadEnd` of these partitions forward, also after the loop has reached it.
    package func moveEnds(to offsets: [KafkaPartition: Int64]) {
        driver.step { state, _ in state.machine.fetcher.moveEnds(to: offsets) }
    }

    /// Reads other topics from the next rebalance on. This call starts that rebalance.
    public func subscribe(to subscription: TopicSubscription) throws {
        try subscription.validate()
        try driver.perform { machine, _ throws(ConsumerFailure) in
            try machine.subscribe(to: subscription)
        }
    }

    // MARK: Commits

    /// Commits every record that the loop has been given, including the current one, and waits for
    /// the coordinator. In the commit mode `marked`, it commits what was marked. The consumer that a
    /// hook gets leaves out the record or batch that the loop has not finished.
    ///
    /// Commits are sent in the order of the calls, and retried within `operationTimeout`.
    /// Cancellation ends the wait, but not the commit.
    ///
    /// - Throws: `notAssigned` if the group has gone on without this member. Other members then read
    ///   the records again. `unknownTopic` if the records' topic has been deleted, even if there is
    ///   a new one of that name.
    public func commit() async throws {
        try await driver.commit { [isOfHook] in $0.offsetsToCommit(onlyFinished: isOfHook) }
    }

    /// Commits a record and all before it in its partition, like `commit()`.
    public func commit<Key, Value>(_ record: ConsumerRecord<Key, Value>) async throws {
        let batch = record.raw.batch
        try await driver.commit(lease: batch.lease) { _ in [batch.partition: record.nextOffset] }
    }

    /// Commits these offsets, like `commit()`.
    public func commit(_ offsets: [KafkaPartition: GroupOffset]) async throws {
        try await driver.commit { _ in Dictionary(offsets.map { ($0.base, $1) }) { $1 } }
    }

    /// Like `commit()`, without waiting. A failure goes to the hook `commitFailed`.
    public func commitLater() {
        driver.step { state, now in
            let offsets = state.machine.offsetsToCommit(onlyFinished: isOfHook)
            do throws(ConsumerFailure) {
                try state.machine.commit(offsets, waiter: nil, now: now)
            } catch {
                if state.machine.isRunning { state.machine.effects.append(.commitFailed(error)) }
            }
        }
    }

    /// In the commit mode `marked`, notes that a record and all before it in its partition are done.
    /// A record from before a seek, or from an earlier assignment, is ignored.
    public func markDone<Key, Value>(_ record: ConsumerRecord<Key, Value>) { markDone(record.raw) }

    func markDone(_ record: RawRecord) {
        driver.state.withLock {
            $0.machine.fetcher.markDone(
                record.batch.partition, record.next, lease: record.batch.lease)
        }
    }

    /// In the commit mode `marked`, notes that all records before these offsets are done. Partitions
    /// that the consumer does not own are ignored, and so is the offsets' metadata.
    public func markDone(_ offsets: [KafkaPartition: GroupOffset]) {
        driver.state.withLock { state in
            for (partition, offset) in offsets
            where !state.machine.fetcher.isOfReplacedTopic(offset, in: partition.base) {
                state.machine.fetcher.markDone(partition.base, offset.position, lease: nil)
            }
        }
    }
}
