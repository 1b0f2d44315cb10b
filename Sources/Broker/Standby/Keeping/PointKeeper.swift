internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// Stores the source's points, and carries out a promotion. All that it has decided is in the metadata, so any broker can go on.
///
/// A point is *taken*, *arrives* in the logs, is *stored* in the metadata, and then its offsets are given to the coordinators. Nothing
/// else is stored before those have them.
struct PointKeeper {
    /// Between two points, between two looks at one that is on its way, and after a failure. Large clusters get longer ones.
    private static let pauses: (point: Int64, arrival: Int64, failure: Int64) = (150, 20, 500)
    /// An unchanged point is stored again after this time, so that the next keeper knows the lag.
    private static let refreshMilliseconds: Int64 = 60_000
    /// A point is given up when no record has arrived for so long.
    private static let stallMilliseconds: Int64 = 5000
    /// Kafka is taken to have no more writers after this time without a change. It is above the pace of automatic commits.
    private static let quietMilliseconds: Int64 = 10_000
    /// The bytes of offsets in one record, which the largest `ShareProgress` fits, and of the transactional ids or topics.
    private static let (offsetBytes, nameBytes) = (2 << 20, 256 << 10)

    private let source: Source
    private let findings: SharedFindings
    private var pending: SourcePoint?
    /// The sum of the logs' ends at the last survey, and when that last changed.
    private var progress: (sum: Int64, time: MonotonicTime)?
    /// The point whose offsets the coordinators have.
    private var storedNumber: Int64 = -1
    /// What was stored of the share groups, whose positions take too long to read in each round.
    private var shares = GroupValues()
    /// What the points of a switch have had since that time.
    private var quiet: (ends: [TopicIDPartition: Int64], groups: GroupValues, since: MonotonicTime)?
    private var hasHandedOver = false
    /// Why it has not.
    private var handoverFailure: String?
    private var ages: CopyAges
    /// The times of the newest point that is there in full, and of those that have arrived since.
    private var arrivals: [Timestamp]
    /// Of the last `OffsetPlan`.
    private var missingOffsets: [GroupPosition: Timestamp] = [:]

    private var site: Site { source.site }

    init(_ source: Source, _ findings: SharedFindings) {
        self.source = source
        self.findings = findings
        ages = CopyAges(on: source.site)
        let stored = Timestamp(source.site.image.standby?.point.timeMs ?? -1)
        let time = findings.withLock { $0.currentTime } ?? stored
        arrivals = [time]
        findings.withLock { $0.currentTime = time }
    }

    /// Ends when its task is cancelled, which each change of the standby's state leads to.
    mutating func run() async {
        while !Task.isCancelled {
            var pause = Self.pauses.failure
            do {
                try await storeOffsets()
                pause = try await site.image.standby?.isCopying == true ? follow() : promote()
            } catch {
                if !Task.isCancelled { wait(sentence(error)) }
            }
            try? await site.sleep(milliseconds: pause)
        }
    }

    private func wait(_ reason: String) { findings.withLock { $0.obstacle = reason } }

    // MARK: Following

    /// Returns the pause before the next round.
    private mutating func follow() async throws -> Int64 {
        var failure: String?
        if pending == nil {
            do { pending = try await takePoint() } catch {
                failure = "the source gives no point: \(sentence(error))"
            }
        }
        let logs = try await site.ask(.survey).logsByID
        let (image, topics) = (site.image, findings.withLock { $0.topics })
        findings.withLock { $0.logs = logs }
        ages.readPauses(in: image)
        let plan = PointPlan(
            following: topics == nil ? nil : pending, of: topics ?? SourceTopics(), in: image,
            logs: logs,
            lacksDeletions: ages.lacksDeletions)
        ages.noteCurrent(logs)
        let point = plan.outcome == .arrived ? pending : nil
        if let point {
            try await site.copy(rights: ages.pauseRecords(at: point, in: image), in: image)
        }
        try await store(plan, point, in: image)
        let size = Int64(logs.count + (pending?.groups.count ?? 0))
        if case .waiting(let reason) = plan.outcome {
            wait(failure ?? reason)
            if isStalled(logs) { pending = nil }
            return failure == nil ? Self.pauses.arrival + size / 50 : Self.pauses.failure
        }
        (pending, progress) = (nil, nil)
        guard let point else {
            wait("the source's topics or leaders have changed since its last point")
            return Self.pauses.point
        }
        noteArrival(of: point)
        if image.standby?.state == .switching { try await endSwitch(at: point, plan) }
        return Self.pauses.point + size / 20
    }

    /// A point is not there in full before its deletions are.
    private mutating func noteArrival(of point: SourcePoint) {
        arrivals.append(point.time)
        let incomplete = missingOffsets.values.min() ?? Timestamp(.max)
        arrivals.removeFirst(arrivals.lastIndex { $0 < incomplete } ?? 0)
        findings.withLock { [time = arrivals[0]] in ($0.currentTime, $0.obstacle) = (time, "") }
    }

    private mutating func takePoint() async throws -> SourcePoint {
        if site.image.standby?.state == .switching, !hasHandedOver {
            // The points go on meanwhile, because the source may still be taking writes.
            do { try await handOver() } catch { handoverFailure = sentence(error) }
        }
        let shareGroups = findings.withLock { $0.shareGroups }
        var (point, kind) = try await source.takePoint()
        // A name belongs to one kind of group, and the point is newer.
        let taken = Set(point.groups.keys.map(\.group.id))
        for (position, value) in shareGroups ?? [:] where !taken.contains(position.group.id) {
            point.groups[position] = value
        }
        point.hasShareGroups = shareGroups != nil
        let topics = Set(point.logs.keys.map(\.topic))
        findings.withLock { [kind] in ($0.sourceKind, $0.pointTopics) = (kind, topics) }
        return point
    }

    private mutating func handOver() async throws {
        _ = try await source.ask(.handOver)
        var topics = TopicKeeper(source, SharedFindings(Findings(at: .none)))
        try await topics.follow()
        try await RightsKeeper(source: source, findings: findings).follow()
        hasHandedOver = true
    }

    private mutating func isStalled(_ logs: [TopicIDPartition: StandbyTaskResponse.Log]) -> Bool {
        let sum = logs.values.reduce(0) { $0 &+ $1.endOffset }
        guard let (before, time) = progress, before == sum else {
            progress = (sum, site.now)
            return false
        }
        guard site.now.milliseconds(since: time) > Self.stallMilliseconds else { return false }
        progress = nil
        return true
    }

    /// Kafka cannot stop its writes, so the operator does.
    private mutating func endSwitch(at point: SourcePoint, _ plan: PointPlan) async throws {
        let ends = point.logs.mapValues(\.endOffset)
        if quiet?.ends != ends || quiet?.groups != point.groups || !point.doubtful.isEmpty {
            quiet = (ends, point.groups, site.now)
        }
        let isQuiet =
            site.now.milliseconds(since: quiet?.since ?? site.now) >= Self.quietMilliseconds
        let isKafka = findings.withLock { $0.sourceKind } == .kafka
        if !hasHandedOver {
            wait("the source has not handed over: \(handoverFailure ?? "it has yet to be asked")")
        } else if let name = plan.incomplete.min() {
            wait("the switch would lose records of \(name.text), which is not being copied")
        } else if isKafka ? isQuiet : point.isFinal, missingOffsets.isEmpty {
            try await site.advance(to: .promoting, in: site.image)
        } else {
            wait(
                isKafka
                    ? "the source's records and offsets must stay as they are for 10 s; stop its clients"
                    : "the source's writes are ending")
        }
    }

    // MARK: Promoting

    private mutating func promote() async throws -> Int64 {
        let response = try await site.ask(.seal)
        let image = site.image
        let plan = PointPlan(promoting: image, logs: response.logsByID)
        try await store(plan, nil, in: image)
        if case .waiting(let reason) = plan.outcome {
            wait(reason)
        } else {
            try site.require(response, covers: CoordinatorTopic.transactions)
            if response.isFinal { try await site.advance(to: .promoted, in: site.image) }
            wait("a transaction of this cluster is being aborted")
        }
        return Self.pauses.arrival + Int64(response.logs.count / 50)
    }

    // MARK: Storing

    /// - Parameter point: nil unless it has arrived.
    private mutating func store(_ plan: PointPlan, _ point: SourcePoint?, in image: MetadataImage)
        async throws
    {
        if point == nil, plan.limits.isEmpty { return try await store(plan, nil, [], in: image) }
        let own = try await site.ask(.readOffsets)
        try site.require(own, covers: CoordinatorTopic.offsets)
        // This keeper may not be the one that stored them, and none may stay beyond a log that has been cut.
        if !plan.limits.isEmpty {
            let stored = try await site.ask(.readShares)
            try site.require(stored, covers: CoordinatorTopic.shareStates)
            shares = stored.values(ofShareGroups: true)
        }
        let offsets = OffsetPlan(
            point, plan, over: own.groupValues.merging(shares) { $1 },
            missing: missingOffsets, in: image)
        try await site.copy(rights: offsets.notes.before, in: image)
        try await store(plan, point, offsets.changes, in: image)
        try await site.copy(rights: offsets.notes.after, in: image)
        missingOffsets = offsets.missing
    }

    private mutating func store(
        _ plan: PointPlan, _ point: SourcePoint?, _ changes: [(GroupPosition, GroupValue)],
        in image: MetadataImage
    ) async throws {
        guard var record = image.standby?.point else { return }
        var offsets = changes[...]
        var incomplete = record.incompleteTopics.exactSet
        if let point {
            incomplete = plan.incomplete.union(ages.compactedTopics(of: point, in: image))
        } else if image.standby?.isCopying == false {
            incomplete.formUnion(plan.incomplete)
        }
        let named = Self.bounded(incomplete.sortedTexts)
        var isDue = exchange(&record.incompleteTopics, with: named) != named
        isDue = isDue || !plan.marks.isEmpty || !offsets.isEmpty
        if let point {
            isDue =
                isDue || point.doubtful.count != record.doubtfulCount
                || point.time.rawValue - record.timeMs > Self.refreshMilliseconds
                || record.timeMs < 0
            (record.timeMs, record.doubtfulCount) = (
                point.time.rawValue, Int32(clamping: point.doubtful.count)
            )
            record.doubtfulTransactions = Self.bounded(point.doubtful)
        }
        guard isDue else { return }
        // If the offsets need several records, the marks come first: a crash between them repeats records, and skips none.
        var (known, marks, renewals) = (
            image, Self.records(of: plan.marks, in: image), plan.renewals
        )
        repeat {
            var bytes = 0
            let part = offsets.prefix { position, value in
                bytes += 40 + position.group.id.text.utf8.count + value.metadata.text.utf8.count
                bytes += value.progress.bytes.count
                return bytes <= Self.offsetBytes
            }
            offsets = offsets.dropFirst(part.count)
            record.groups = Self.groups(of: part)
            try await site.change(.storePoint, in: known, records: [.standbyPoint(record)] + marks)
            {
                $0.renewals = renewals
            }
            let number = known.standby?.point.number
            try await site.awaitImage { $0.point.number != number }
            (known, marks, renewals) = (site.image, [], [])
            guard known.standby?.point.number == number.map({ $0 + 1 }) else {
                throw Obstacle("another broker has stored a point")
            }
            try await storeOffsets()
            for (position, value) in part where position.group.isShareGroup {
                shares[position] = value
            }
            // The next keeper would repeat a deletion, although the name may be a reader's of this cluster by then.
        } while !offsets.isEmpty
            || record.groups.flatMap(\.offsets).contains(where: { $0.offset < 0 })
    }

    /// Returns when the coordinators have the offsets of the stored point.
    private mutating func storeOffsets() async throws {
        guard let point = site.image.standby?.point, point.number != storedNumber else { return }
        // The other brokers get the metadata a moment later.
        for pause: Int64 in point.groups.isEmpty ? [] : [5, 10, 20, 50, 100, 200, 0] {
            do {
                let response = try await site.ask(.storeOffsets, number: point.number)
                try site.require(response, covers: CoordinatorTopic.offsets)
                break
            } catch  where pause > 0 {
                try await site.sleep(milliseconds: pause)
            }
        }
        storedNumber = point.number
    }

    private static func bounded(_ names: [String]) -> [String] {
        var bytes = 0
        return Array(
            names.prefix {
                bytes += $0.utf8.count + 1
                return bytes <= nameBytes
            })
    }

    private static func records(of marks: [TopicIDPartition: StandbyMark], in image: MetadataImage)
        -> [MetadataRecord]
    {
        let byTopic = Dictionary(grouping: marks.sorted { $0.key < $1.key }, by: \.key.topic)
        return byTopic.sorted { $0.key < $1.key }.map { id, marks in
            let source = image.standby?.topics[id]?.sourceID ?? .zero
            return .standbyTopic(
                .init(id, source: source, marks: marks.map { ($0.key.index, $0.value) }))
        }
    }

    private static func groups(of offsets: ArraySlice<(GroupPosition, GroupValue)>)
        -> [StandbyPointRecord.Group]
    {
        var groups: [StandbyPointRecord.Group] = []
        for (position, value) in offsets {
            let name = position.group
            if groups.last?.id.exact != name.id || groups.last?.isShareGroup != name.isShareGroup {
                groups.append(
                    .with { ($0.id, $0.isShareGroup) = (name.id.text, name.isShareGroup) })
            }
            var entry = StandbyPointRecord.GroupOffset()
            (entry.topicId, entry.partition) = (
                position.partition.topic, position.partition.index.rawValue
            )
            (entry.offset, entry.metadata) = (value.offset.rawValue, value.metadata.text)
            entry.progress = value.progress.bytes
            groups[groups.count - 1].offsets.append(entry)
        }
        return groups
    }
}
