internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusSettings
internal import ApusWireProtocol

/// One attempt to get a bad batch or a gap from other replicas. It carries out what `RefillPlan` decides, on one loop.
///
/// States, for the beginning of the first gap: *surveying* the other replicas, one after another; then for each source
/// *comparing* its history, and in turn *reading* from it and *writing* in the background. A bad batch needs only the
/// last two. It ends by reporting one outcome.
final class RepairAttempt {
    private typealias Peer = RefillPlan.Peer

    /// The size of the first read, from which the gap's size is estimated. An attempt that waits for room repeats it.
    private static let sampleBytes: Int32 = 128 << 10

    private let partition: Partition
    private let log: Log
    /// The bad batch. Without one, the attempt is at the first gap.
    private let place: DamagedPlace?
    private let hasWaited: Bool
    private let queue: RepairQueue
    private let reader: ReplicaReader
    private let completion: (RepairQueue.Outcome) -> Void
    private var gap = Offset.zero..<Offset.zero
    /// Why each broker has not helped.
    private var reasons: [String] = []

    init(
        _ partition: Partition, at place: DamagedPlace? = nil, hasWaited: Bool = false,
        queue: RepairQueue, completion: @escaping (RepairQueue.Outcome) -> Void
    ) {
        self.partition = partition
        self.place = place
        self.hasWaited = hasWaited
        self.queue = queue
        self.completion = completion
        log = partition.currentLog
        reader = ReplicaReader(view: queue.view, network: queue.network, loop: queue.scope.loop)
    }

    func start() {
        if place != nil {
            let peers = partition.otherReplicas.map { Peer($0, partition.role(of: $0), nil) }
            return carryOut(RefillPlan(.badBatch, peers: peers, .init()))
        }
        // An earlier attempt's request holds only as long as its reasons do.
        partition.cancelRefillRequest()
        inBackground { [log] () throws(LogError) in
            log.forgetDeletedGaps()
            try log.dropTornEnds()
            return log.gaps.first
        } then: { [self] result in
            switch result {
            case .success(let first?):
                gap = first
                survey(partition.otherReplicas[...], found: [])
            case .success(nil): completion(.progress)
            case .failure(let error): wait("\(error)")
            }
        }
    }

    // MARK: Deciding

    private func survey(_ brokers: ArraySlice<BrokerID>, found: [Peer]) {
        guard let broker = brokers.first else {
            let circumstances = partition.circumstances(of: gap, hasWaited: hasWaited)
            return carryOut(RefillPlan(.gap, at: gap, peers: found, circumstances))
        }
        let next = queue.scope.whileOpen {
            [self] (result: Result<ReplicaHoldings, ReplicaReadError>) in
            if case .failure(let error) = result { reasons.append("broker \(broker): \(error)") }
            let peer = Peer(broker, partition.role(of: broker), try? result.get())
            survey(brokers.dropFirst(), found: found + [peer])
        }
        guard queue.view.now.image.broker(broker)?.isFenced == false else {
            return next(.failure(ReplicaReadError(reason: "it is down")))
        }
        reader.holdings(of: partition, at: broker, next)
    }

    private func carryOut(_ plan: RefillPlan) {
        // The log may have been truncated or replaced during the survey.
        guard place != nil || partition.currentLog === log && log.gaps.first == gap else {
            return completion(.progress)
        }
        switch plan.step {
        case .forgetDeleted(let end): accept(below: end)
        case .acceptLoss(let end):
            queue.world.log(
                .error,
                "no replica of \(partition.id) has the offsets \(span(to: end)): those records are lost"
            )
            // Removing the oldest segments everywhere is like retention, if the topic has any.
            let isOldest = (try? log.logStartOffset) ?? gap.lowerBound >= gap.lowerBound
            if !isOldest || !partition.configuration.deletes {
                queue.view.liveness.noteLoss(in: partition)
            }
            accept(below: end)
        case .copy(let offsets, let source, let acceptsDoubt):
            compareHistory(with: source, acceptsDoubt: acceptsDoubt, plan) { [self] in
                begin(offsets, from: source.id, acceptsDoubt: acceptsDoubt, plan)
            }
        case .overwrite(let source): overwrite(from: source, plan)
        case .replaceLog: replaceLog()
        case .wait where place != nil: completion(.waits(reasons.joined(separator: "; ")))
        case .wait, .refetchEnd, .skipEnd:
            wait("no replica can give the offsets \(span(to: gap.upperBound))")
        }
    }

    private func accept(below end: Offset) {
        log.acceptGaps(below: end)
        reportProgress()
    }

    private func replaceLog() {
        inBackground { [log] () throws(LogError) in
            try log.requireRoom(for: log.sizeOfFiles)
        } then: { [self] result in
            let reason = "the whole log has to be copied again"
            if case .failure(let error) = result { return wait("\(reason), but \(error)") }
            partition.requestRefill()
            wait(reason)
        }
    }

    // MARK: Copying

    private func overwrite(from source: BrokerID, _ plan: RefillPlan) {
        guard let place else { preconditionFailure("only a bad batch is overwritten") }
        let next = queue.scope.whileOpen { [self] (result: Result<Bytes, ReplicaReadError>) in
            let records: Bytes
            do throws(ReplicaReadError) { records = try result.get() } catch {
                return tryNext(plan, after: source, .passing, "\(error)")
            }
            inBackground(.maintenance) { [log = partition.currentLog] () throws(LogError) in
                try log.repair(place, with: records)
            } then: { [self] result in
                switch result {
                case .success(.repaired(let count)):
                    queue.meter?.noteRepair()
                    queue.world.log(
                        .warn,
                        "\(place) was damaged (\(place.reason)): \(count) bytes were repaired "
                            + "from broker \(source)")
                    completion(.ended)
                case .success(.notNeeded): completion(.ended)
                case .success(.doesNotFit):
                    tryNext(plan, after: source, .lasting, "its records are not the same bytes")
                case .failure(let error): tryNext(plan, after: source, .passing, "\(error)")
                }
            }
        }
        reader.read(partition, from: place.offset, at: source, next)
    }

    /// Two logs that have a record of the same leader epoch at one offset have the same history up to there.
    /// Without such a record at or after the gap's end, only a replica that is in sync is believed. One that ends
    /// within the gap may never get further, because followers wait at a leader's gap, so it is the last resort.
    private func compareHistory(
        with source: Peer, acceptsDoubt: Bool, _ plan: RefillPlan, then copy: @escaping () -> Void
    ) {
        let end = (try? log.logEndOffset) ?? gap.upperBound
        let shared = source.holdings?.run(from: gap.upperBound)?.lowerBound
        let compare = queue.scope.whileOpen { [self] (result: Result<Bytes, ReplicaReadError>) in
            if let header = (try? result.get()).flatMap({ try? RecordBatchHeader(reading: $0) }),
                header.lastOffset < end, let own = try? log.leaderEpoch(of: header.lastOffset),
                own != .none
            {
                if own == header.partitionLeaderEpoch { return copy() }
                return tryNext(plan, after: source.id, .lasting, "\(GapFill.Failure.otherHistory)")
            }
            if source.role != .outOfSync || shared == nil && acceptsDoubt { return copy() }
            tryNext(
                plan, after: source.id, shared == nil ? .incomparable : .passing,
                "it is out of sync, and may have another history")
        }
        reader.read(
            partition, from: min(shared ?? end, end.advanced(by: -1)), at: source.id, byteCount: 1,
            compare
        )
    }

    private func begin(
        _ offsets: Range<Offset>, from source: BrokerID, acceptsDoubt: Bool, _ plan: RefillPlan
    ) {
        inBackground { [log] () throws(GapFill.Failure) in
            try GapFill(offsets, of: log, acceptsDoubt: acceptsDoubt)
        } then: { [self] result in
            switch result {
            case .success(let fill): read(for: fill, from: source, plan)
            case .failure(let failure): fail(failure, of: source, plan, hasWritten: false)
            }
        }
    }

    private func read(for fill: GapFill, from source: BrokerID, _ plan: RefillPlan) {
        let next = queue.scope.whileOpen { [self] (result: Result<Bytes, ReplicaReadError>) in
            switch result {
            case .success(let records): write(records, to: fill, from: source, plan)
            case .failure where fill.next > gap.lowerBound: write(nil, to: fill, from: source, plan)
            case .failure(let error):
                tryNext(plan, after: source, error.isDenial ? .lasting : .passing, "\(error)")
            }
        }
        let byteCount = fill.next == gap.lowerBound ? Self.sampleBytes : ReplicaReader.byteCount
        reader.read(partition, from: fill.next, at: source, byteCount: byteCount, next)
    }

    /// - Parameter records: nil if the source gives no more. What it has given is kept.
    private func write(
        _ records: Bytes?, to fill: GapFill, from source: BrokerID, _ plan: RefillPlan
    ) {
        inBackground { () throws(GapFill.Failure) in
            var fill = fill
            do throws(GapFill.Failure) {
                if let records { try fill.append(records) }
                if records == nil || fill.isComplete { try fill.finish() }
                return fill
            } catch {
                fill.discard()
                throw error
            }
        } then: { [self] result in
            switch result {
            case .success(let fill) where records != nil && !fill.isComplete:
                read(for: fill, from: source, plan)
            case .success(let fill):
                queue.world.log(
                    .warn,
                    "log \(partition.id) has the offsets \(span(to: fill.next)) again, from broker \(source)"
                )
                reportProgress()
            case .failure(let failure):
                fail(failure, of: source, plan, hasWritten: fill.next > gap.lowerBound)
            }
        }
    }

    private func fail(
        _ failure: GapFill.Failure, of source: BrokerID, _ plan: RefillPlan, hasWritten: Bool
    ) {
        switch failure {
        case .log(.io(let error)) where error.isNoSpace:
            completion(.waits("\(failure)", ranOutOfRoom: hasWritten))
        case .doubtful: tryNext(plan, after: source, .doubtful, "\(failure)")
        case .otherHistory: tryNext(plan, after: source, .lasting, "\(failure)")
        case .outdated, .log, .unreadable: tryNext(plan, after: source, .passing, "\(failure)")
        }
    }

    private func tryNext(
        _ plan: RefillPlan, after broker: BrokerID, _ failure: RefillPlan.Failure, _ reason: String
    ) {
        var plan = plan
        plan.note(failure, of: broker)
        reasons.append("broker \(broker): \(reason)")
        carryOut(plan)
    }

    // MARK: Ending

    private func reportProgress() {
        // Followers wait at a leader's gap.
        partition.wakeAll()
        completion(.progress)
    }

    private func wait(_ reason: String) {
        completion(.waits(([reason] + reasons).joined(separator: "; ")))
    }

    private func span(to end: Offset) -> String { "\(gap.lowerBound) to \(end.advanced(by: -1))" }

    private func inBackground<Value: Sendable, Failure>(
        _ lane: BackgroundLane = .loading, _ job: @escaping @Sendable () throws(Failure) -> Value,
        then: @escaping (Result<Value, Failure>) -> Void
    ) {
        queue.inBackground(lane, { Result(catching: job) }, then: then)
    }
}
