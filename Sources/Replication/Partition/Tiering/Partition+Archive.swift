internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol
internal import Synchronization

/// What the metadata says about a tiered partition.
struct Tier: Sendable {
    /// The archive's.
    let id: UUID128
    /// nil until the first leader has said where its log starts.
    var head: ArchiveHead?
    /// The generation in which the leader has found that nothing has the offsets between the archive and its log.
    var gapFoundIn: ReplicaGeneration?

    /// nil if the topic is not tiered.
    init?(of index: PartitionIndex, in topic: TopicImage) {
        guard let archive = topic.archive else { return nil }
        (id, head) = (archive.id, archive.head(of: index))
    }
}

/// How a replica comes to continue its archive. The archive is final: a log that differs from it gives way.
extension Partition {
    var tier: Tier? { withState { $0.tier } }

    /// The generation in which this broker leads, or will once it has installed the archive.
    var electedGeneration: ReplicaGeneration? {
        withState { $0.machine.servedLeader == context.node ? $0.machine.generation : nil }
    }

    /// Applies what the metadata says. It comes before an election of the same image.
    func apply(_ new: Tier?) {
        perform { state, wakeups in
            let old = state.tier
            if old?.id == new?.id, old?.head == new?.head { return }
            state.tier = new
            state.log.noteArchive(new?.id, head: new?.head)
            wakeups.add(state.consumers)
            if old?.head?.start != new?.head?.start { wakeups.add(state.followers) }
        }
    }

    /// The offsets that the leader may archive; nil unless it leads in the generation. They stop at records
    /// that this replica has lost and another may have, because the archive would make that final.
    func archivable(from next: Offset?, in generation: ReplicaGeneration) -> Range<Offset>? {
        guard let committed = highWatermark(leadingIn: generation) else { return nil }
        return withState { state in
            guard let earliest = try? state.log.earliestOffset else { return nil }
            let first = next ?? startBeforeLoss(earliest, &state)
            let gap = gaps(&state).first { $0.upperBound > first }
            return first..<max(first, min(committed, gap?.lowerBound ?? committed))
        }
    }

    /// Lets consumers skip what is in neither the archive nor the log. Returns false if they do already.
    func skipArchiveGap(in generation: ReplicaGeneration) -> Bool {
        perform { state, wakeups in
            if state.tier?.gapFoundIn == generation { return false }
            state.tier?.gapFoundIn = generation
            wakeups.add(state.consumers)
            return true
        }
    }

    /// The offset below which records are known to be committed because they are archived.
    ///
    /// - Throws: `awaitsArchive` if the log has to install before it leads.
    func archivedEnd(_ state: inout State) throws(LogError) -> Offset {
        guard let head = state.tier?.head else { return .zero }
        if try state.log.standing(toward: head) != .differs { return head.nextOffset }
        throw .awaitsArchive(id)
    }

    /// Gives the log what it lacks to continue the archive: its epochs, or a new start at the archive's end. On the
    /// scope's loop, which also gets the result. The log is not changed once the scope has ended.
    ///
    /// - Parameter generation: nil keeps the records, whatever they are.
    func meetArchive(
        in generation: ReplicaGeneration?, _ scope: Scope, then done: @escaping (Refusal?) -> Void
    ) {
        guard let bucket = context.bucket else { return done(nil) }
        let done: @Sendable (Refusal?) -> Void = scope.callback(done)
        let inBackground: @Sendable (@escaping @Sendable () throws(Refusal) -> Void) -> Void = {
            job in
            let isTaken = bucket.world.background.submit(to: .archiving) {
                do throws(Refusal) { if scope.isOpen { try job() } } catch { done(error) }
            }
            if !isTaken { done(Refusal(.requestTimedOut, "the broker is too busy")) }
        }
        inBackground { [self] () throws(Refusal) in
            // Here, so that no loop has to open it.
            _ = try? currentLog.logEndOffset
            guard let head = tier?.head else { return done(nil) }
            let standing = try standing(toward: head)
            guard standing == .differs || standing == .lacksEpochs else { return done(nil) }
            let deleted =
                standing == .differs && generation != nil ? archivedOffsets(under: head) : nil
            bucket.confirmInstall(of: self, head, deleting: deleted ?? .zero..<Offset.zero) {
                [self] confirmed in
                if case .failure(let refusal) = confirmed { return done(refusal) }
                bucket.loadState(of: self, head) { [self] result in
                    inBackground { [self] () throws(Refusal) in
                        try meet(try result.get(), in: generation, lostFrom: try confirmed.get())
                        done(nil)
                    }
                }
            }
        }
    }

    /// Those that both the log and the archive should have.
    private func archivedOffsets(under head: ArchiveHead) -> Range<Offset>? {
        guard let start = try? currentLog.logStartOffset, let end = try? currentLog.logEndOffset,
            !head.isEmpty
        else { return nil }
        return (min(start, end)..<end).clamped(to: head.start..<head.end)
    }

    private func standing(toward head: ArchiveHead) throws(Refusal) -> ArchiveStanding {
        do throws(LogError) { return try currentLog.standing(toward: head) } catch {
            throw Refusal(error)
        }
    }

    /// Blocks.
    ///
    /// - Parameter lost: the log may have the last copy of records from there on.
    private func meet(
        _ archive: ArchiveState, in generation: ReplicaGeneration?, lostFrom lost: Offset?
    ) throws(Refusal) {
        let head = archive.head
        guard try standing(toward: head) == .differs, let generation else {
            do throws(LogError) { return try currentLog.restoreEpochs(from: archive) } catch {
                throw Refusal(error)
            }
        }
        try whileTruncating(in: generation, evenIfElected: true) { (log) throws(LogError) in
            guard tier?.id == head.archive, try log.standing(toward: head) == .differs else {
                return
            }
            guard !head.isEmpty else {
                try log.truncateFully(startingAt: head.start)
                log.highWatermark = head.start
                return
            }
            let divergence = try log.divergence(from: archive)
            if let lost, lost < divergence ?? Offset(.max),
                let path = try log.setAsideTail(from: lost)
            {
                context.warn(
                    "the bucket has lost records of \(id) that this replica cannot upload again. Its "
                        + "offsets from \(lost) on are kept in \(path); read them with apus log dump"
                )
            } else if let first = divergence {
                try setAsideCommitted(of: log, from: first, lackedBy: "the archive")
            }
            try log.install(archive)
            context.bucket?.installCount.add(1, ordering: .relaxed)
            context.bucket?.world.log(
                .info, "log \(id) continues its archive at offset \(head.end)")
        }
    }
}
