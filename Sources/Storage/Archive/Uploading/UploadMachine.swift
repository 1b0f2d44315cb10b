package import ApusPrimitives
package import ApusRecordFormat

/// What an uploader tells its owner.
package enum UploadReport: Sendable {
    /// The objects of this head are stored. The owner commits it, and then polls with it or calls `refuse`.
    /// An adoption names a manifest that was found in the store, and may skip versions.
    case proposal(ArchiveHead, isAdoption: Bool)
    /// A later poll tries again.
    case failure(ArchiveError)
    /// These offsets are neither in the archive nor in the log. Readers will skip them.
    case gap(Range<Offset>)
    /// The archive has every batch below the last poll's bound.
    case idle
}

/// Decides when and what a partition's leader uploads. Performs no I/O.
///
///     idle → (searching) → (loading) → cutting, up to `pieceLimit` times → publishing → proposed → idle
///
/// A failure leads back to idle, and keeps the pieces that are stored. Measuring runs beside all of this, so
/// that the backlog is known while the store hangs.
///
/// At most one effect other than `measure` and `report` is under way, and each is answered by one event. A
/// program may supply the store whose completions become those events, so this is not checked.
///
/// Invariants, which `step` checks:
/// - Within one archive, the head's version and start never fall.
/// - A cut begins at or after the draft's end, and ends at or before the committed bound.
/// - Only a draft with new pieces is published, and only under the head that it extends.
struct UploadMachine: Sendable {
    /// What a log has between two offsets.
    struct Measure: Sendable {
        let offsets: Range<Offset>
        let bytes: Int64
        /// Where the log's oldest segment begins.
        let firstStored: Offset
        /// Milliseconds since the timestamp of the first batch.
        let age: Int64
    }

    enum Event: Sendable {
        case polled(ArchiveHead, bound: Offset, intervalMilliseconds: Int64)
        case measured(Result<Measure, ArchiveError>)
        case searched(ArchiveHead?)
        case loaded(ArchiveDraft)
        /// The draft has the stored piece; nil if there was no batch.
        case cut(ArchiveDraft?, bytesLeft: Int64)
        case published(ArchiveDraft)
        case failed(ArchiveError)
        case refused
        case stopped
    }

    enum Effect: Sendable {
        case measure(Range<Offset>)
        /// Looks for a later manifest that the log continues.
        case search(ArchiveHead)
        case load(ArchiveHead)
        /// Cuts one piece and stores it.
        case cut(Range<Offset>, ArchiveDraft)
        /// Stores the pages and the manifest.
        case publish(ArchiveDraft, ArchiveHead)
        case report(UploadReport)
    }

    private enum Phase: Sendable, Equatable {
        case idle, searching, loading, publishing, stopped
        /// `isForAll`: the interval is over, so even a short rest is cut.
        case cutting(isForAll: Bool)
        case proposed(ArchiveHead)
    }

    /// A larger draft is loaded again for each upload, so that an idle partition takes little memory.
    private static let keptDraftBytes = 16 << 10

    private let pieceBytes: Int64
    private let pieceLimit: Int
    private let allowsGaps: Bool

    private var phase = Phase.idle
    private var head: ArchiveHead?
    private var bound = Offset.zero
    private var interval: Int64 = 0
    private var draft: ArchiveDraft?
    private var arrivals = Arrivals()
    private var measure: Measure?
    private var isMeasuring = false
    /// Records that waited before this machine began count by their timestamps, or frequent elections would
    /// keep them waiting for ever.
    private var hasProposed = false
    /// A search under this head has found nothing.
    private var searchedVersion: Int64?
    private var backoff = Backoff(500...30_000)
    private var retryTime: MonotonicTime?
    private(set) var problem: ArchiveError?

    /// - Parameter allowsGaps: false makes it a failure if the log begins above the archive's end.
    init(pieceBytes: Int, pieceLimit: Int, allowsGaps: Bool) {
        self.pieceBytes = Int64(pieceBytes)
        self.pieceLimit = pieceLimit
        self.allowsGaps = allowsGaps
    }

    var isStopped: Bool { phase == .stopped }
    /// When the oldest record that waits was first seen.
    var waitingSince: MonotonicTime? { arrivals.oldest }
    var waitingBytes: Int64 { arrivals.oldest == nil ? 0 : measure?.bytes ?? 0 }

    mutating func step(_ event: Event, now: MonotonicTime, into effects: inout [Effect]) {
        let (last, count) = (head, effects.count)
        decide(event, now: now, &effects)
        if let last, let head, last.archive == head.archive {
            precondition(
                head.version >= last.version && head.start >= last.start, "the head went back")
        }
        for effect in effects[count...] {
            if let broken = invariant(brokenBy: effect) { preconditionFailure("\(broken)") }
        }
    }

    /// nil if the effect keeps the invariants.
    func invariant(brokenBy effect: Effect) -> StaticString? {
        switch effect {
        case .cut(let offsets, let draft):
            if offsets.lowerBound < draft.end { return "a cut begins before the draft's end" }
            if offsets.upperBound > bound { return "a cut has records that are not committed" }
        case .publish(let draft, let under):
            if under != head || !draft.extends(under) {
                return "a draft is published under another head"
            }
            if draft.newPieces == 0 { return "a draft is published without a new piece" }
        default: break
        }
        return nil
    }

    private mutating func decide(_ event: Event, now: MonotonicTime, _ effects: inout [Effect]) {
        if isStopped { return }
        switch event {
        case .polled(let head, let bound, let interval):
            (self.bound, self.interval) = (bound, interval)
            note(head, now: now, &effects)
        case .measured(let result):
            isMeasuring = false
            switch result {
            case .success(let found): measure = found
            case .failure(let error):
                problem = error
                return effects.append(.report(.failure(error)))
            }
        case .searched(let adopted?): return propose(adopted, isAdoption: true, &effects)
        case .searched(nil): (phase, searchedVersion) = (.idle, head?.version)
        case .loaded(let loaded): (phase, draft) = (.idle, loaded)
        case .cut(let longer, let bytesLeft): return goOn(longer, bytesLeft, &effects)
        case .published(let finished):
            draft = finished.byteCount <= Self.keptDraftBytes ? finished : nil
            return propose(finished.base, isAdoption: false, &effects)
        case .failed(let error): return fail(error, now: now, &effects)
        case .refused:
            guard case .proposed = phase else { return }
            (phase, draft, retryTime) = (.idle, nil, now.adding(milliseconds: backoff.next()))
        case .stopped: (phase, draft) = (.stopped, nil)
        }
        if phase == .idle { begin(now: now, &effects) }
    }

    private mutating func note(_ head: ArchiveHead, now: MonotonicTime, _ effects: inout [Effect]) {
        // Polls from several threads may overtake each other.
        if let last = self.head, last.archive == head.archive,
            head.version < last.version || head.start < last.start
        {
            return
        }
        self.head = head
        if case .proposed(let proposal) = phase,
            head.version >= proposal.version || head.archive != proposal.archive
        {
            (phase, problem, retryTime) = (.idle, nil, nil)
            backoff.reset()
        }
        arrivals.note(head.nextOffset, bound, now: now)
        guard head.nextOffset < bound, !isMeasuring, measure?.offsets != head.nextOffset..<bound
        else { return }
        isMeasuring = true
        effects.append(.measure(head.nextOffset..<bound))
    }

    /// Starts the next step if an upload is due.
    private mutating func begin(now: MonotonicTime, _ effects: inout [Effect]) {
        guard let head else { return }
        if draft?.extends(head) == false { draft = nil }
        let next = head.nextOffset
        guard next < bound, let since = arrivals.oldest else { return rest(&effects) }
        guard let measure, measure.offsets.lowerBound == next else { return }
        if let retryTime, now < retryTime { return }
        if measure.firstStored > next {
            guard allowsGaps else {
                let reason = "its records from \(next) to \(measure.firstStored) have been deleted"
                return fail(.diverged(reason), now: now, &effects)
            }
            if searchedVersion != head.version {
                phase = .searching
                return effects.append(.search(head))
            }
        }
        if measure.bytes == 0 {
            if measure.offsets.upperBound == bound { rest(&effects) }
            return
        }
        let waited = max(now.milliseconds(since: since), hasProposed ? 0 : measure.age)
        guard waited >= interval || measure.bytes >= pieceBytes || draft?.newPieces ?? 0 > 0
        else { return }
        guard let draft else {
            phase = .loading
            return effects.append(.load(head))
        }
        let first = max(draft.end, measure.firstStored)
        guard first < bound, draft.newPieces < pieceLimit else { return publish(&effects) }
        if first > draft.end { effects.append(.report(.gap(draft.end..<first))) }
        phase = .cutting(isForAll: waited >= interval)
        effects.append(.cut(first..<bound, draft))
    }

    private mutating func rest(_ effects: inout [Effect]) {
        (problem, arrivals) = (nil, Arrivals())
        effects.append(.report(.idle))
    }

    private mutating func goOn(
        _ longer: ArchiveDraft?, _ bytesLeft: Int64, _ effects: inout [Effect]
    ) {
        guard let longer else {
            measure = nil
            if draft?.newPieces == 0 { effects.append(.report(.idle)) }
            return publish(&effects)
        }
        draft = longer
        let wanted = phase == .cutting(isForAll: true) ? 1 : pieceBytes
        guard bytesLeft >= wanted, longer.end < bound, longer.newPieces < pieceLimit else {
            return publish(&effects)
        }
        effects.append(.cut(longer.end..<bound, longer))
    }

    private mutating func publish(_ effects: inout [Effect]) {
        guard let head, let draft, draft.newPieces > 0, draft.extends(head) else {
            phase = .idle
            return
        }
        phase = .publishing
        effects.append(.publish(draft, head))
    }

    private mutating func propose(_ head: ArchiveHead, isAdoption: Bool, _ effects: inout [Effect])
    {
        (phase, hasProposed) = (.proposed(head), true)
        effects.append(.report(.proposal(head, isAdoption: isAdoption)))
    }

    private mutating func fail(_ error: ArchiveError, now: MonotonicTime, _ effects: inout [Effect])
    {
        // The log may have changed, so it is measured again.
        if case .log = error, !isMeasuring, let stale = measure {
            isMeasuring = true
            effects.append(.measure(stale.offsets))
        }
        (phase, problem, retryTime) = (.idle, error, now.adding(milliseconds: backoff.next()))
        effects.append(.report(.failure(error)))
    }
}

/// When the records that wait for their upload were first seen.
///
/// Bound: 32 samples. Beyond that neighbours merge, so later records seem older than they are.
private struct Arrivals: Sendable {
    /// Both columns ascend. The records between the last sample and `end` were seen at `time`.
    private var samples: [(end: Offset, time: MonotonicTime)] = []

    var oldest: MonotonicTime? { samples.first?.time }

    mutating func note(_ archived: Offset, _ bound: Offset, now: MonotonicTime) {
        samples.removeAll { $0.end <= archived }
        guard bound > samples.last?.end ?? archived else { return }
        if samples.count == 32 {
            samples = stride(from: 0, to: 32, by: 2).map { (samples[$0 + 1].end, samples[$0].time) }
        }
        samples.append((bound, now))
    }
}
