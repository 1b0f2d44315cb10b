internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// The cuts of one partition on their way into the bucket.
///
/// States: *repeating* while `inherited` has plans of a former owner, which then alone close cuts; otherwise free to close
/// a cut at any offset. After an error it is of no use.
struct PartitionObjects: Sendable {
    /// A lifecycle rule of the bucket may expire an object after one day.
    private static let renewalMilliseconds: Int64 = 6 * 3_600_000

    let partition: EventPartition
    var open: Cut?
    /// The plans that no cut has been closed for yet.
    private(set) var inherited: [Cut.Plan] = []
    private(set) var closed: [Cut] = []
    /// The offset that the journal has. It is nil until it has one for this topic.
    private(set) var durable: Int64?
    /// The first offset that was taken.
    private var first: Int64?
    /// For the first of `closed`, the plans that are in the journal already.
    private var repeated: [Cut.Plan] = []
    private var journal: PartitionJournal
    private let files: SpillFiles
    /// When the journal was last written, by the wall clock.
    private var written: Int64

    init(
        claiming partition: EventPartition, under root: String, in bucket: Bucket,
        _ files: SpillFiles, _ context: any ConnectorContext
    ) async throws {
        self.partition = partition
        self.files = files
        let (journal, found) = try await PartitionJournal.claim(
            "\(root)\(partition.topic)+\(partition.partition)/", in: bucket,
            chance: context.host.runtime.world.random.next())
        self.journal = journal
        written = context.host.runtime.wallTime
        let state = found?.topicID == partition.topicID ? found : nil
        if let found, state == nil {
            context.warn(
                "the topic \(partition.topic) has been created again or restored; the bucket keeps the former records of "
                    + "\(partition) before offset \(found.planned.last?.end ?? found.next), and those that the sink reads "
                    + "again may repeat")
        }
        if let offset = partition.movedTo {
            if let state, offset < state.planned.last?.end ?? state.next {
                context.warn(
                    "\(partition) has been moved back to offset \(offset), so records may repeat")
            }
            durable = offset
            try await self.journal.propose(.init(topicID: partition.topicID, next: offset))
        } else if let state {
            durable = state.next
            inherited = state.planned
            // The former owner may have been stale when it made these plans, so they bind others only once they are proposed again.
            try await self.journal.propose(state)
        }
    }

    var bytes: Int { closed.reduce(open?.bytes ?? 0) { $0 + $1.bytes } }

    /// Opens a cut if there is none.
    mutating func begin(at offset: Int64, now: Int64, deadline: () -> Int64) {
        first = first ?? offset
        if open != nil { return }
        open = Cut(at: offset, clock: inherited.first?.clock ?? now, deadline: deadline())
    }

    /// Notes that no record before the offset will come any more.
    mutating func advance(to offset: Int64) {
        while let plan = inherited.first, plan.end <= offset {
            var cut = open.take() ?? Cut(at: plan.end, clock: plan.clock, deadline: 0)
            cut.end = plan.end
            closed.append(cut)
            repeated.append(inherited.removeFirst())
        }
        open?.end = offset
    }

    /// Closes the open cut, unless a former owner has decided where it ends.
    mutating func close() {
        if inherited.isEmpty, let cut = open.take() { closed.append(cut) }
    }

    /// Whether cuts are closed, or the journal's entry is so old that it should be written again.
    func needsStoring(at now: Int64) -> Bool {
        if !closed.isEmpty { return true }
        return durable != nil && inherited.isEmpty && now - written >= Self.renewalMilliseconds
    }

    /// Writes the closed cuts, or else renews the journal's entry.
    mutating func store(as format: ObjectFormat, in bucket: Bucket, _ context: any ConnectorContext)
        async throws
    {
        written = context.host.runtime.wallTime
        if closed.isEmpty, let durable {
            return try await journal.propose(.init(topicID: partition.topicID, next: durable))
        }
        if let end = repeated.last?.end {
            let cuts = Array(closed.prefix(repeated.count))
            if try await plans(of: cuts, format) != repeated {
                context.warn(
                    "the records or the settings have changed since writing \(partition) was interrupted, so records "
                        + "before offset \(end) may repeat")
            }
            try await write(cuts, format, bucket, context)
            closed.removeFirst(cuts.count)
            repeated = []
            if inherited.isEmpty { try await complete(at: end) }
        }
        guard let end = closed.last?.end, let start = durable ?? first else { return }
        let planned = try await plans(of: closed, format)
        try await journal.propose(.init(topicID: partition.topicID, next: start, planned: planned))
        try await write(exchange(&closed, with: []), format, bucket, context)
        try await complete(at: end)
    }

    private func plans(of cuts: [Cut], _ format: ObjectFormat) async throws -> [Cut.Plan] {
        var plans: [Cut.Plan] = []
        for cut in cuts { plans.append(try await cut.plan(suffix: format.suffix, files)) }
        return plans
    }

    private mutating func complete(at end: Int64) async throws {
        try await journal.complete(.init(topicID: partition.topicID, next: end))
        durable = end
    }

    private func write(
        _ cuts: [Cut], _ format: ObjectFormat, _ bucket: Bucket, _ context: any ConnectorContext
    ) async throws {
        let moved = try await cuts.flatMap(\.objects).mapConcurrently { [files] object -> String? in
            let key = try await object.withData(from: files) {
                try await bucket.create(object.stem, format.suffix, format.packed($0))
            }
            return key.exact == (object.stem + format.suffix).exact ? nil : key
        }
        guard let key = moved.compactMap(\.self).min() else { return }
        context.warn("the usual name has other records, which stay, so the sink has written \(key)")
    }
}
