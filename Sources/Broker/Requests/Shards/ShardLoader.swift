package import ApusGroupsAndTransactions
package import ApusLogEngine
package import ApusMetadata
package import ApusPrimitives
internal import ApusRecordFormat
package import ApusReplication
internal import ApusWireProtocol

/// A shard whose log has been replayed, and what is to be done when it begins to serve. Carries it
/// from the thread that loaded it to its driver.
package final class LoadedShard<Shard: CoordinatorShard & ~Copyable>: Sendable {
    private let shard: Guarded<Shard?>
    let effects: [Shard.Effect]

    init(_ shard: consuming sending Shard, effects: [Shard.Effect]) {
        self.shard = Guarded(shard)
        self.effects = effects
    }

    /// The shard, once.
    package func take() -> Shard? { shard.withLock { $0.take() } }
}

/// Reads a shard's state from its partition. Blocks; for a background thread.
package struct ShardLoader<Shard: CoordinatorShard & ~Copyable>: Sendable {
    package let world: World
    let clocks: KnownClocks
    /// How much is read at once; a larger batch is read alone.
    package let pieceBytes: Int
    /// Makes a shard without state, from the metadata as it is then.
    let make: @Sendable (MetadataImage) -> Shard
    /// Asks for the repair of the records at an offset.
    var reportDamage: @Sendable (Offset) -> Void = { _ in }

    package init(
        world: World, clocks: KnownClocks, pieceBytes: Int,
        make: @escaping @Sendable (MetadataImage) -> Shard,
        reportDamage: @escaping @Sendable (Offset) -> Void = { _ in }
    ) {
        self.world = world
        self.clocks = clocks
        self.pieceBytes = pieceBytes
        self.make = make
        self.reportDamage = reportDamage
    }
}

/// Damaged places that one attempt to load reports.
private let damageLimit = 100

/// What a compressed batch may expand to.
private let contentLimit = 64 << 20

extension ShardLoader where Shard: ~Copyable {
    /// The shard as its log has it, to the end, and active.
    ///
    /// Of a record whose type is not known here, the shard gets only the key.
    ///
    /// - Parameter cluster: the metadata as it is now.
    package func load(_ log: Log, in cluster: MetadataImage) throws(LogReadError) -> LoadedShard<
        Shard
    > {
        let start = world.clock.monotonic()
        let damage = try findDamage(in: log)
        var shard = make(cluster)
        var batches = try LogBatches(of: log, pieceBytes: pieceBytes)
        var count = 0
        while let batch = try batches.nextBatch() {
            count += try replay(batch, from: batches.file, into: &shard)
        }
        // The replay does not notice a wrong base offset, and may have skipped records because of it.
        if let damage {
            throw .log(
                .corrupt(file: damage.file, position: damage.position, reason: damage.reason))
        }
        if count > 0 {
            let time = world.clock.monotonic().milliseconds(since: start)
            world.log(
                .info,
                "\(Shard.subject) of \(log.topicPartition) loaded: \(count) records in \(time) ms")
        }
        let effects = shard.activate(
            at: ShardTime(monotonic: world.clock.monotonic(), cluster: clocks.time(by: world.clock))
        )
        return LoadedShard(shard, effects: effects)
    }

    /// Checks the whole log, and asks for the repair of what is damaged. Returns the first such place.
    private func findDamage(in log: Log) throws(LogReadError) -> DamagedPlace? {
        var (next, places) = (Offset.zero, [DamagedPlace]())
        do throws(LogError) {
            while places.count < damageLimit {
                // No shard depends on the leader epochs.
                switch try log.check(
                    from: next, byteCount: 1 << 20, isClosedOnly: false, checksEpochs: false)
                {
                case .sound(let end, _): next = end
                case .damaged(let place):
                    reportDamage(place.offset)
                    places.append(place)
                    next = place.next
                case .end: return places.first
                }
            }
        } catch {
            throw .log(error)
        }
        return places.first
    }

    /// Returns how many records there were.
    private func replay(
        _ batch: RecordBatch, from file: String, into shard: inout Shard
    ) throws(LogReadError) -> Int {
        let header = batch.header
        if OffsetGap.isGap(header) { shard.replayLoss() }
        var records: [Record]
        do throws(BatchError) {
            var cursor = try batch.records(decompressionLimit: contentLimit)
            records = try cursor.rest()
        } catch {
            throw .batch(error, file: file, at: header.baseOffset)
        }
        for record in records {
            do throws(DecodeError) {
                if header.attributes.isControl {
                    try replayMarker(record, of: header.producerID, into: &shard)
                } else {
                    try replay(
                        record,
                        producer: header.attributes.isTransactional ? header.producerID : nil,
                        into: &shard)
                }
            } catch {
                throw .record(error, at: record.offset)
            }
        }
        return records.count
    }

    private func replayMarker(
        _ record: Record, of producer: ProducerID, into shard: inout Shard
    ) throws(DecodeError) {
        if case .endTransaction(let result, _) = try ControlRecord(record) {
            shard.replayEnd(of: producer, isCommit: result == .commit)
        }
    }

    private func replay(
        _ record: Record, producer: ProducerID?, into shard: inout Shard
    ) throws(DecodeError) {
        guard let key = record.key else { throw DecodeError(.unexpectedNull, at: 0) }
        // In memory of its own: what a shard keeps of it must not keep the whole piece.
        let value = record.value?.detached
        guard let known = try Shard.Record(key: key, value: value) else {
            return shard.replayUnknown(key: key, isTombstone: value == nil)
        }
        shard.replay(known, at: record.offset, producer: producer)
    }
}
