internal import ApusPrimitives
internal import LogCore

/// Puts the records of a stage's inputs into the order of their turns. Blocks.
///
/// A *source* is a partition of an ordinary input, or one `Channel` of a re-keyed input. The earliest of
/// the sources' next records goes first. A source that has no record at hand could still get an earlier
/// one, so the merge waits for it, unless:
/// - its watermark is past the record's turn, or
/// - it is *drained*: it has delivered all that its origins had at a moment when the record had arrived.
///
/// `setEnds` gives it such a moment. So the order does not depend on which records arrive first.
final class InputMerge {
    enum Next {
        /// The source's head is next.
        case record(Source)
        /// It has moved a parcel into its channel.
        case progress
        case none
    }

    /// One partition of one input.
    final class Input {
        let queue: Inbox.InputQueue
        let number: Int
        let owned: OwnedPartition?
        /// Calls all of the input's handlers.
        let handler: StreamJob.Handler
        fileprivate let timeReader: StreamJob.TimeReader?
        /// The job does not want the records before this offset.
        private let firstWanted: Int64
        /// Counts the records that the merge has given out.
        @safe @exclusivity(unchecked) fileprivate var handledCount = 0
        /// For the backlog of a compacted table: its gaps, and the inputs that are joined with it.
        @safe @exclusivity(unchecked) fileprivate var backlog: (gaps: TableGaps, streams: [Input])?
        /// As of the last `setEnds`: where the partition ended, and how much of it had arrived.
        @safe @exclusivity(unchecked) fileprivate var end: Int64 = 0
        @safe @exclusivity(unchecked) fileprivate var vouched: Int64 = 0
        /// For a re-keyed input, the numbers of its sources, by upstream partition.
        fileprivate var channels: Range<Int>?

        fileprivate init(
            _ queue: Inbox.InputQueue, number: Int, _ owned: OwnedPartition?, _ stage: JobStage
        ) {
            self.queue = queue
            self.number = number
            self.owned = owned
            if let own = stage.job.inputs[number].handler {
                handler = own
            } else {
                handler = { _, _ in }
            }
            timeReader = stage.job.timeReaders[queue.place.topic]
            firstWanted = stage.firstOffset(in: queue.place)
        }

        /// The queue's next record that is new to the job.
        var first: LogRecord? { skipToNewRecord() ? queue.first : nil }

        /// Returns whether the queue has one.
        @inline(__always) fileprivate func skipToNewRecord() -> Bool {
            while !queue.isEmpty {
                if queue.position >= firstWanted, owned?.mark == nil || !hasHandledHeadEarly {
                    return true
                }
                removeHead()
            }
            return false
        }

        private var hasHandledHeadEarly: Bool {
            queue.first.flatMap { owned?.hasHandledEarly($0, of: queue.place.topic) } == true
        }

        @inline(never) fileprivate func removeHead() {
            if backlog != nil { noteHeadInBacklog() }
            queue.removeFirst()
        }

        private func noteHeadInBacklog() {
            let joined = backlog?.streams.reduce(0) { $0 + $1.handledCount } ?? 0
            backlog?.gaps.note(offset: queue.position, joined: joined)
        }
    }

    /// Its *head* is its next record. The merge reads what it needs of that once, and does not copy it.
    final class Source {
        let input: Input
        fileprivate let channel: Channel?
        /// The partitions upstream of a channel.
        fileprivate let origins: [(origin: Origin, place: Place)]
        /// The `JobStage.dueOrigin` of a channel's step.
        fileprivate var dueOrigin: Origin?
        /// nil unless it is a channel of a step that reports what it holds.
        fileprivate var holds: UpstreamHolds?
        @safe @exclusivity(unchecked) fileprivate var hasHead = false
        /// The head's turn. It is `.min` for a record that has no place in time, which goes at once.
        @safe @exclusivity(unchecked) private(set) var turn: Int64 = 0
        /// The head's event time.
        @safe @exclusivity(unchecked) private(set) var timestamp: Int64 = 0
        /// What reading that time has thrown.
        @safe @exclusivity(unchecked) private(set) var error: (any Error)?
        @safe @exclusivity(unchecked) fileprivate private(set) var offset: Int64 = 0
        /// The head of a channel.
        @safe @exclusivity(unchecked) fileprivate var entry: Parcel.Entry?
        /// Whether the head is a hold, and not a record.
        @safe @exclusivity(unchecked) private(set) var isAtHold = false
        fileprivate var isInHeap = false
        /// Whether a channel was at the targets when it had finished so many parcels. Their offsets would
        /// not do: after a restore, a new parcel can have the offset of one that the state has kept.
        @safe @exclusivity(unchecked) fileprivate var target: (isReached: Bool, parcels: Int64) = (
            false, .min
        )

        fileprivate init(_ input: Input, _ channel: Channel?, _ origins: [(Origin, Place)]) {
            self.input = input
            self.channel = channel
            self.origins = origins
        }

        /// It is valid while `hasHead` is true.
        @inline(__always) var head: LogRecord? {
            channel == nil ? input.queue.first : entry?.record
        }

        @inline(never) fileprivate func removeHead() {
            hasHead = false
            input.handledCount += 1
            guard let end = entry?.end else { return input.removeHead() }
            channel?.remove(upTo: end)
        }

        /// Returns whether it has a head.
        @inline(__always) fileprivate func findHead(horizon: Int64) throws -> Bool {
            try hasHead || readHead(horizon: horizon)
        }

        private func readHead(horizon: Int64) throws -> Bool {
            var time: Int64
            if let channel {
                entry = try channel.peek()
                guard let own = entry?.record.timestamp else { return false }
                time = own
                offset = entry?.record.offset ?? 0
                isAtHold = entry?.isHold == true
            } else {
                guard input.skipToNewRecord() else { return false }
                time = input.queue.first?.timestamp ?? 0
                offset = input.queue.position
            }
            if error != nil { error = nil }
            if let reader = input.timeReader, !isAtHold, let head {
                do { time = try reader(head) ?? time } catch { self.error = error }
            }
            // A record from the future goes first. Otherwise it would hold back the rest of its partition,
            // while the other inputs move stream time past those records.
            let isFromFuture = time > horizon && input.owned?.isAhead(of: horizon) != true
            turn = entry?.turn ?? (error != nil || isFromFuture ? .min : time)
            timestamp = time.asEventTime
            hasHead = true
            return true
        }

        fileprivate func hasPassed(_ offsets: [Place: Int64]) -> Bool {
            origins.allSatisfy { channel?.progress[$0.origin] ?? 0 >= offsets[$0.place] ?? 0 }
        }

        /// When the clock makes something due upstream, in milliseconds since 1970.
        fileprivate var dueTime: Int64 { dueOrigin.map { channel?.progress[$0] ?? 0 } ?? .max }

        fileprivate var hasOpenWindows: Bool {
            channel.map { $0.progress[.closedWindows] != 1 } ?? false
        }
    }

    /// Tables first, and then in the job's order: that decides among equal turns.
    let inputs: [Input]
    private let sources: [Source]
    /// By partition number, the channels of the steps that report what they hold.
    private var holding: [Int: UpstreamHolds] = [:]
    /// Whether several sources meet in the handlers of one partition number.
    let hasMeetingSources: Bool
    /// Whether it waits for a source at all. The partitions of one input wait for each other too, so
    /// that the output is in the order of time. A step's need not, because its reader orders them.
    let waits: Bool
    private let stage: JobStage
    /// Whether this run closes windows at the end of its input.
    private let isClosing: Bool
    /// Each source at its turn, or at a lower bound of that. Drained sources are left out.
    @safe @exclusivity(unchecked) private var heap = MinHeap<Timed>()
    @safe @exclusivity(unchecked) private var leftOut = 0
    @safe @exclusivity(unchecked) private var horizon = Int64.max
    private var ends: [Place: Int64] = [:]
    @safe @exclusivity(unchecked) private var targets: [Place: Int64]?
    private var targetTime: Int64 = 0
    /// Whether it has stopped at a record that arrived after the last `setEnds`.
    @safe @exclusivity(unchecked) private(set) var needsEnds = false
    /// The source that it has stopped to wait for.
    private var blocker: Source?

    init(
        _ stage: JobStage, _ queues: [Inbox.InputQueue], partitions: [Int: OwnedPartition],
        isClosing: Bool
    ) throws {
        let all = stage.job.inputs
        self.stage = stage
        self.isClosing = isClosing
        hasMeetingSources = all.count > 1 || !stage.steps.isEmpty
        waits = hasMeetingSources || (!stage.isStep && queues.count > 1)
        var inputs: [Input] = []
        var sources: [Source] = []
        for number in all.indices.filter({ all[$0].isTable })
            + all.indices.filter({ !all[$0].isTable })
        {
            let step = stage.steps.first { $0.job.name == all[number].topic }
            let origins = (0..<(step?.partitions ?? 0)).map { upstream in
                (step?.origins(of: upstream) ?? []).map { (stage.origin($0), $0) }
            }
            for queue in queues where queue.place.topic == all[number].topic {
                let input = Input(queue, number: number, partitions[queue.place.partition], stage)
                inputs.append(input)
                try Self.addSources(of: input, origins, to: &sources)
            }
        }
        for step in stage.steps {
            let origin = step.dueOrigin
            for source in sources where source.input.queue.place.topic == step.job.name {
                source.dueOrigin = origin
                guard step.job.reportsHeldTime, let channel = source.channel else { continue }
                let partition = source.input.queue.place.partition
                let holds = holding[partition] ?? UpstreamHolds()
                try holds.add(channel)
                holding[partition] = holds
                source.holds = holds
            }
        }
        self.inputs = inputs
        self.sources = sources
    }

    /// - Parameter origins: by upstream partition; none for an ordinary input.
    private static func addSources(
        of input: Input, _ origins: [[(Origin, Place)]], to sources: inout [Source]
    ) throws {
        guard let owned = input.owned, !origins.isEmpty else {
            return sources.append(Source(input, nil, []))
        }
        input.channels = sources.count..<sources.count + origins.count
        for upstream in origins.indices {
            let channel = try Channel(
                of: input.queue.place.topic, upstream: upstream, partition: owned.number,
                in: owned.state)
            sources.append(Source(input, channel, origins[upstream]))
        }
    }

    // MARK: Between rounds

    /// The partitions that `setEnds` needs.
    var watchedPlaces: [Place] {
        Set(inputs.filter { $0.channels == nil }.map(\.queue.place) + stage.upstreamPlaces).sorted()
    }

    var hasRecords: Bool {
        inputs.contains { !$0.queue.isEmpty } || sources.contains { $0.channel?.isEmpty == false }
    }

    /// - Parameter ends: found out after all that is in the queues had arrived.
    func setEnds(_ ends: [Place: Int64]) {
        (self.ends, needsEnds) = (ends, false)
        for input in inputs {
            (input.end, input.vouched) = (ends[input.queue.place] ?? 0, input.queue.arrived)
        }
    }

    /// No record passes a drained source until the next `setEnds`.
    func forgetEnds() { for input in inputs { input.vouched = 0 } }

    /// Where the steps' inputs have to be read to, for a run with a stop point.
    ///
    /// - Parameter wallTime: the steps also have to handle what their clocks make due by then.
    func setTargets(_ targets: [Place: Int64], wallTime: Int64) {
        targetTime = wallTime
        self.targets = targets
        for source in sources { source.target = (false, .min) }
    }

    var isAtTargets: Bool { sources.allSatisfy(isAtTarget) }

    /// What it waits for, in words; nil if it does not wait.
    var awaited: String? {
        guard let place = blocker?.input.queue.place else { return nil }
        guard let upstream = blocker?.channel?.upstream else {
            return "\(place.topic)-\(place.partition), which may have an open transaction"
        }
        return "partition \(upstream) of the re-key step \(place.topic)"
    }

    /// Watches partitions of compacted tables for missing values, up to these offsets.
    func watchTables(upTo ends: [Place: Int64]) {
        for table in inputs {
            guard let end = ends[table.queue.place] else { continue }
            let streams = inputs.filter {
                $0.owned === table.owned && !stage.job.inputs[$0.number].isTable
            }
            table.backlog = (TableGaps(from: table.queue.position, to: end), streams)
        }
    }

    /// The tables that have lacked values since the last call.
    func takeIncompleteTables() -> [String] {
        let found = inputs.filter { $0.backlog?.gaps.hasMissedValues == true }
        for table in found { table.backlog = nil }
        return found.map(\.queue.place.topic)
    }

    // MARK: In a round

    func beginRound(horizon: Int64) {
        (self.horizon, heap, leftOut, blocker) = (horizon, MinHeap(), 0, nil)
        for (number, source) in sources.enumerated() {
            source.hasHead = false
            source.isInHeap = true
            heap.insert(Timed(time: .min, number: number))
        }
    }

    /// It gives the same record until that is removed.
    func next() throws -> Next {
        while let top = heap.min {
            let source = sources[top.number]
            guard try source.findHead(horizon: horizon) else {
                if !waits || isDrained(source) {
                    leaveOut(source)
                } else if let watermark = source.channel?.watermark, watermark > top.time {
                    heap.replaceMin(with: Timed(time: watermark, number: top.number))
                } else {
                    return try wait(for: source)
                }
                continue
            }
            if source.turn != top.time {
                heap.replaceMin(with: Timed(time: source.turn, number: top.number))
                if heap.min?.number != top.number { continue }
            }
            // A record past its target is handled only because one that is wanted comes after it.
            if isAtTarget(source) {
                if isAtTargets { return .none }
                if !hasMeetingSources {
                    leaveOut(source)
                    continue
                }
            }
            needsEnds = waits && leftOut > 0 && !isVouched(source.offset, in: source.input)
            return needsEnds ? .none : .record(source)
        }
        if isAtTargets { return .none }
        if try inputs.contains(where: pull) { return .progress }
        // A step that reports no due time may run in an instance with another `quietAfter`.
        blocker = sources.first { source in
            source.dueTime == 0 && targets.map(source.hasPassed) == true
        }
        return .none
    }

    /// Removes the head that `next` has given last.
    @inline(never) func removeHead(of source: Source) throws {
        source.removeHead()
        // This spares `next` a turn of its loop.
        guard try source.findHead(horizon: horizon), let top = heap.min else { return }
        heap.replaceMin(with: Timed(time: source.turn, number: top.number))
    }

    /// Like `removeHead`, for a head that is a hold.
    func removeHold(of source: Source) throws {
        if let time = source.entry?.record.timestamp, let channel = source.channel {
            source.holds?.hold(at: time, in: channel)
        }
        source.input.handledCount -= 1
        try removeHead(of: source)
    }

    /// The earliest time that is held upstream of the partition.
    func heldTime(upstreamOf owned: OwnedPartition) -> Int64 {
        holding[owned.number]?.earliest ?? .max
    }

    /// Puts the channels into the state.
    func save() throws {
        for source in sources {
            source.hasHead = false
            source.entry = nil
            try source.channel?.save()
        }
    }

    /// Whether the partition has handled all that there was at the last `setEnds`, and has got no more.
    func isDrained(_ owned: OwnedPartition) throws -> Bool {
        try sources.allSatisfy {
            try $0.input.owned !== owned || (!$0.findHead(horizon: horizon) && isDrained($0))
        }
    }

    /// When the clock makes something due upstream of the partition, in milliseconds since 1970.
    func dueTime(upstreamOf owned: OwnedPartition) -> Int64 {
        sources.lazy.filter { $0.input.owned === owned }.map(\.dueTime).min() ?? .max
    }

    /// Whether the partition has handled its origins up to these offsets, and no window is open upstream.
    func hasEnded(_ owned: OwnedPartition, at offsets: [Place: Int64]) -> Bool {
        sources.allSatisfy { source in
            let queue = source.input.queue
            if source.input.owned !== owned { return true }
            if source.channel == nil { return queue.position >= offsets[queue.place] ?? 0 }
            return source.hasPassed(offsets) && !source.hasOpenWindows
        }
    }

    /// How far a partition has come: a turn that none of its later records is before, and the offsets
    /// in its origins below which it has handled everything.
    func progress(of owned: OwnedPartition) throws -> (watermark: Int64, offsets: [Origin: Int64]) {
        var (bounds, offsets) = ([(turn: Int64, isVouched: Bool)](), [Origin: Int64]())
        var hasDrained = false
        for source in sources where source.input.owned === owned {
            let input = source.input
            if try source.findHead(horizon: horizon) {
                bounds.append((source.turn, isVouched(source.offset, in: input)))
            } else if waits, isDrained(source) {
                hasDrained = true
            } else {
                let offset = source.channel?.finishedOffset ?? -1
                bounds.append((source.channel?.watermark ?? .min, isVouched(offset, in: input)))
            }
            let own =
                source.channel.map { channel in
                    source.origins.map { ($0.origin, channel.progress[$0.origin] ?? 0) }
                } ?? [(stage.origin(input.queue.place), input.queue.position)]
            offsets.merge(own, uniquingKeysWith: min)
        }
        if stage.job.closesWindowsAtEnd {
            let isOpen =
                owned.clock.hasOpenWindows
                || sources.contains { $0.input.owned === owned && $0.hasOpenWindows }
            offsets[.closedWindows] = isOpen ? 0 : 1
            // The results of the windows that close at the end will have the last record's turn.
            if isOpen, isClosing { return (owned.turn, offsets) }
        }
        let earliest = bounds.map { !hasDrained || $0.isVouched ? $0.turn : .min }.min()
        return (max(owned.turn, earliest ?? .min).asEventTime, offsets)
    }

    /// - Precondition: it has no head.
    private func isDrained(_ source: Source) -> Bool {
        if source.channel == nil { return source.input.queue.arrived >= source.input.end }
        return source.hasPassed(ends) && !(isClosing && source.hasOpenWindows)
    }

    /// A stored parcel may be from an earlier topic of the same name, so its offset is limited.
    private func isVouched(_ offset: Int64, in input: Input) -> Bool {
        min(offset, input.queue.arrived - 1) < input.vouched
    }

    @inline(__always) private func isAtTarget(_ source: Source) -> Bool {
        guard let channel = source.channel else { return source.input.queue.isAtTarget }
        if source.target.parcels != channel.finishedCount { compareWithTargets(source, channel) }
        return source.target.isReached
    }

    private func compareWithTargets(_ source: Source, _ channel: Channel) {
        if let targets {
            // Stored progress beyond an input's end is from before a restore. The step's next parcel
            // says how far it is now.
            let isStale =
                channel.finishedOffset < 0
                && source.origins.contains {
                    channel.progress[$0.origin] ?? 0 > targets[$0.place] ?? .max
                }
            let isOpen = (isClosing && source.hasOpenWindows) || source.dueTime <= targetTime
            source.target = (
                !isStale && !isOpen && source.hasPassed(targets), channel.finishedCount
            )
        } else {
            source.target = (false, channel.finishedCount)
        }
    }

    private func leaveOut(_ source: Source) {
        heap.removeMin()
        source.isInHeap = false
        leftOut += 1
    }

    private func wait(for source: Source) throws -> Next {
        if isAtTargets { return .none }
        if try pull(from: source.input) { return .progress }
        blocker = source
        return .none
    }

    /// Moves the next parcel of a re-keyed input into its channel. Returns false if there is none.
    private func pull(from input: Input) throws -> Bool {
        guard let channels = input.channels, let record = input.first else { return false }
        guard let parcel = record.value.flatMap({ Parcel($0.bytes, offset: record.offset) }) else {
            let place = input.queue.place
            throw EventLogError(
                .decodingFailed,
                "the job \(stage.job.name) owns \(place.topic), and another program has written offset "
                    + "\(record.offset) of its partition \(place.partition); give the job another name"
            )
        }
        // The step has got more partitions.
        guard parcel.upstream < channels.count else { throw JobStage.Outdated() }
        let number = channels.lowerBound + parcel.upstream
        try sources[number].channel?.append(parcel)
        input.removeHead()
        if !sources[number].isInHeap {
            sources[number].isInHeap = true
            leftOut -= 1
            heap.insert(Timed(time: .min, number: number))
        }
        return true
    }
}
