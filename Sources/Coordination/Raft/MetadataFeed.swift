package import ApusMetadata
package import ApusPrimitives

/// The metadata at the end of a batch of the log, all of it committed and no transaction open.
package struct ReplayedMetadata: Sendable {
    package let image: MetadataImage
    /// The offset after the last record.
    package let end: Offset
    /// What was replayed since the one before.
    package let extent: ReplayedExtent
}

/// The file work that may go on after metadata has been published: creating and deleting logs.
package struct PublishedWork: Sendable {
    let isDone: @Sendable () -> Bool
    let whenDone: @Sendable (@escaping @Sendable () -> Void) -> Void

    /// - Parameter whenDone: calls its argument once, when the work that has been asked for so far is done.
    package init(
        isDone: @escaping @Sendable () -> Bool,
        whenDone: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void
    ) {
        (self.isDone, self.whenDone) = (isDone, whenDone)
    }
}

/// Follows the committed records of the metadata log, and has this process act on what they say.
///
/// Inputs: how far the log is committed; who acts on it, once that is known; who waits for an offset; a
/// snapshot that takes the log's place. Effects: records are read and replayed in their order, then
/// published, then those who wait for them are called. It works in the background, on one thread at a
/// time.
///
/// Invariants:
/// - Nothing that is not committed is read.
/// - Nobody hears of anything, not even of this node's own snapshot, before the quorum has said how far
///   the log is committed.
/// - Nothing is offered for a snapshot while `PublishedWork` is left. A snapshot forgets deleted topics, so after a crash
///   nobody would delete their logs.
package final class MetadataFeed: Sendable {
    package typealias Publish = @Sendable (MetadataImage, MetadataChanges) -> Void
    package typealias Follow = @Sendable (_ before: MetadataImage, _ now: MetadataImage) -> Void
    private typealias Waiter = @Sendable (MetadataReplay) -> Void

    private struct Work {
        var replay: MetadataReplay
        var extent: ReplayedExtent
        let range: Range<Offset>
        let publish: Publish?
        /// Whether `PublishedWork` is left after it.
        var isUnfinished = false

        /// For a snapshot; nil within a transaction, and while work is left.
        var replayed: ReplayedMetadata? {
            guard replay.openTransactionStart == nil, extent.bytes > 0, !isUnfinished else {
                return nil
            }
            return ReplayedMetadata(
                image: replay.published, end: range.upperBound, extent: extent)
        }
    }

    private struct State {
        /// Taken out while it is worked on, so that changing it copies nothing.
        var replay: MetadataReplay?
        /// Since the last `ReplayedMetadata`.
        var extent = ReplayedExtent()
        /// Everything below is replayed, and published if there is somebody to act on it.
        var applied: Offset
        /// Nil until the quorum says.
        var committed: Offset?
        /// Whether what was there at the start may be acted on.
        var isReleased = false
        /// Takes the place of what was replayed.
        var successor: MetadataSnapshot?
        var publish: Publish?
        /// What was last published.
        var published: MetadataImage
        var hasPublished = false
        var isRunning = false
        var waiters = OffsetWaits<Waiter>()
        /// Set when the process stops.
        var ended: Once?
        /// The log cannot be followed any further.
        var hasFailed = false

        /// What there is to do; nil, and idle, where there is nothing.
        mutating func nextWork() -> Work? {
            isRunning = false
            guard ended == nil, !hasFailed, let committed, var replay else { return nil }
            let mustPublish = publish != nil && !hasPublished
            guard applied < committed || successor != nil || mustPublish || !isReleased else {
                return nil
            }
            isRunning = true
            if let successor = successor.take() {
                replay = MetadataReplay(from: successor, changing: published)
                applied = successor.id.endOffset
            }
            self.replay = nil
            return Work(
                replay: replay, extent: extent, range: applied..<max(applied, committed),
                publish: publish)
        }

        /// Returns those whose wait is over.
        mutating func finish(_ work: Work) -> [Waiter] {
            replay = work.replay
            extent = work.replayed == nil ? work.extent : ReplayedExtent()
            applied = work.range.upperBound
            isReleased = true
            if work.publish != nil {
                hasPublished = true
                published = work.replay.published
            }
            return waiters.popAll(upTo: applied)
        }

        /// Takes back work that failed. Returns whether that was to be expected, as the log begins
        /// after it now.
        mutating func abandon(_ work: Work) -> Bool {
            replay = work.replay
            return successor != nil
        }
    }

    private let state: Guarded<State>
    private let latest: Guarded<MetadataImage>
    private let replayedImage: Guarded<MetadataImage>
    private let followers = Guarded<[Follow]>([])
    /// Of the brokers in `newest`: asked for by every fetch of a follower, for each partition.
    private let lives = Guarded<[BrokerID: BrokerIncarnation]>([:])
    private let log: MetadataLog
    private let replayed: @Sendable (ReplayedMetadata) -> Void
    private let failed: @Sendable (String) -> Void
    private let publishedWork = Guarded<PublishedWork?>(nil)

    /// - Parameters:
    ///   - snapshot: where to go on; nil for the log's beginning.
    ///   - replayed: called on the feed's thread after each step.
    ///   - failed: called when a committed record cannot be followed.
    package init(
        _ log: MetadataLog, after snapshot: MetadataSnapshot?,
        replayed: @escaping @Sendable (ReplayedMetadata) -> Void,
        failed: @escaping @Sendable (String) -> Void
    ) {
        self.log = log
        self.replayed = replayed
        self.failed = failed
        let empty = MetadataImage(clusterID: log.clusterID)
        latest = Guarded(empty)
        replayedImage = Guarded(empty)
        state = Guarded(
            State(
                replay: snapshot.map { MetadataReplay(from: $0, changing: empty) }
                    ?? MetadataReplay(from: empty),
                applied: snapshot?.id.endOffset ?? .zero, published: empty))
    }

    /// The metadata as far as it is replayed; this process may not have acted on all of it yet.
    package var newest: MetadataImage { replayedImage.withLock { $0 } }

    /// A broker as `newest` has it, without a copy of that.
    package func life(of broker: BrokerID) -> BrokerIncarnation? { lives.withLock { $0[broker] } }

    /// The metadata as far as this process has acted on it.
    package var image: MetadataImage { latest.withLock { $0 } }

    /// Of the last record in `image`, without a copy of that.
    package var offset: Offset { latest.withLock { $0.provenance.offset } }

    /// From here on `body` gets each image that this process has acted on, and the one before. Before the
    /// feed runs.
    package func follow(_ body: @escaping Follow) { followers.withLock { $0.append(body) } }

    /// Everything below the offset is committed.
    func advance(to offset: Offset) {
        begin { $0.committed = max($0.committed ?? .zero, offset) }
    }

    /// The log is about to begin with this snapshot, which has more than was replayed.
    func goOn(from snapshot: MetadataSnapshot) { begin { $0.successor = snapshot } }

    /// From here on `publish` gets each new image and what changed in it; first all there is. Once.
    ///
    /// - Parameter first: called when the first image is published.
    package func publish(_ publish: @escaping Publish, then first: @escaping @Sendable () -> Void) {
        let first = Once(first)
        begin {
            $0.publish = { image, changes in
                publish(image, changes)
                first.run()
            }
        }
    }

    /// Names the work that `publish` leaves behind. Call it before `publish`.
    package func watch(_ work: PublishedWork) { publishedWork.withLock { $0 = work } }

    /// Calls `body` once, from any thread, when this node has created and deleted the logs of what is published so far.
    package func whenLogsMatch(_ body: @escaping @Sendable () -> Void) {
        guard let work = publishedWork.withLock({ $0 }) else { return body() }
        work.whenDone(body)
    }

    /// Calls `body` once when everything below the offset is replayed and published, with what is
    /// known then: on the feed's thread, or at once. Every partition has its role by then, but `PublishedWork` may be left.
    package func whenApplied(_ offset: Offset, _ body: @escaping @Sendable (MetadataReplay) -> Void)
    {
        let known = state.withLock { state -> MetadataReplay? in
            if offset <= state.applied, state.isReleased, state.successor == nil,
                let replay = state.replay
            {
                return replay
            }
            state.waiters.insert(body, until: offset)
            return nil
        }
        if let known { body(known) }
    }

    /// Acts on nothing more. Calls `done` when nothing is under way.
    package func end(_ done: @escaping @Sendable () -> Void) {
        let done = Once { [weak self] in
            self?.releaseCallbacks()
            done()
        }
        let isRunning = state.withLock { state in
            state.ended = done
            return state.isRunning
        }
        if !isRunning { done.run() }
    }

    /// Their owners refer to this feed. They are released outside the locks.
    private func releaseCallbacks() {
        let callbacks = (
            state.withLock { ($0.publish.take(), exchange(&$0.waiters, with: .init())) },
            followers.withLock { exchange(&$0, with: []) }, publishedWork.withLock { $0.take() }
        )
        // The optimiser may release an unused result while its lock is still held.
        withExtendedLifetime(callbacks) {}
    }

    /// Reports the first failure, and goes idle so that `end` does not wait.
    private func fail(_ reason: String) {
        let (isFirst, ended) = state.withLock { state in
            state.isRunning = false
            return (!exchange(&state.hasFailed, with: true), state.ended)
        }
        if isFirst { failed(reason) }
        ended?.run()
    }

    private func begin(_ change: (inout State) -> Void) {
        let mustStart = state.withLock { state in
            change(&state)
            defer { state.isRunning = true }
            return !state.isRunning
        }
        guard mustStart else { return }
        if !submitRun() { fail("cannot follow the metadata log: the background queue is full") }
    }

    private func submitRun() -> Bool {
        log.world.background.submit(to: .publication) { [self] in run() }
    }

    private func show(_ newest: MetadataImage) {
        let before = replayedImage.withLock { image in
            defer { image = newest }
            return image.brokers
        }
        if before == newest.brokers { return }
        let brokers = newest.brokers.values.map { ($0.id, BrokerIncarnation($0)) }
        lives.withLock { $0 = Dictionary(brokers, uniquingKeysWith: { $1 }) }
    }

    private func run() {
        while var work = state.withLock({ $0.nextWork() }) {
            do throws(MetadataLogError) {
                try log.replay(work.range, into: &work.replay, &work.extent)
            } catch {
                if state.withLock({ $0.abandon(work) }) { continue }
                // With the advice that the next start would give.
                return fail(error.withAdvice)
            }
            show(work.replay.published)
            if let publish = work.publish {
                let changes = work.replay.takeChanges()
                publish(work.replay.published, changes)
                work.isUnfinished = publishedWork.withLock { $0 }?.isDone() == false
            }
            let replay = work.replay
            let before = latest.withLock { latest in
                defer { latest = replay.published }
                return latest
            }
            for follower in followers.withLock({ $0 }) { follower(before, replay.published) }
            for waiter in state.withLock({ $0.finish(work) }) { waiter(replay) }
            if let replayed = work.replayed { self.replayed(replayed) }
            // Other jobs of the lane must get their turn, however fast records are committed.
            let isBehind = state.withLock { $0.applied < $0.committed ?? .zero }
            if isBehind, submitRun() { return }
        }
        state.withLock { $0.ended }?.run()
    }
}

extension MetadataReplay {
    /// - Parameter before: what `takeChanges` is to tell the difference from.
    fileprivate init(from snapshot: MetadataSnapshot, changing before: MetadataImage) {
        self.init(
            from: snapshot.image,
            changes: MetadataChanges(from: before, to: snapshot.image))
    }
}
