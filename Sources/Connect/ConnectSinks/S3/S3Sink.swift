internal import ApusConnectData
internal import ApusEvents
internal import ApusHTTP
internal import ApusObjectStorage
internal import ApusPrimitives
internal import LogCore

/// Confluent's S3 sink. It collects each partition's records in a cut, and writes that when it is full or due.
///
/// Bound: the cuts have 32 MiB in memory, and `s3.spill.max.bytes` in files. Beyond that they are closed early. A cut that
/// repeats a former owner's cannot be closed early, so it may take as much of the disk as it did then.
final class S3Sink: SinkTask {
    private enum OnNull: String, CaseIterable { case fail, ignore }

    private static let mostBytes = 32 << 20
    /// So many closed cuts share one entry of the journal.
    private static let mostClosed = 64
    /// How long a cut waits whose records have all been filtered out.
    private static let emptyMilliseconds: Int64 = 5000

    /// It is opened by the login, unless a test has set it.
    var bucket: Bucket?
    private let login: BucketLogin
    private let format: ObjectFormat
    private var layout: ObjectLayout
    private let mostRecords: Int
    private let interval: Int64?
    private let schedule: Int64?
    private let onNull: OnNull
    private let mostSpilledBytes: Int
    let files: SpillFiles
    private let runtime: EventRuntime
    private var context: (any ConnectorContext)?
    private var partitions: [EventPartition: PartitionObjects] = [:]
    /// What all cuts take of memory.
    private(set) var bytes = 0
    private var isLastFlush = false
    private var hasWarnedOfSpilling = false

    let keepsOffsets = true

    init(_ settings: SettingsReader) {
        func milliseconds(_ name: String, _ documentation: String) -> Int64? {
            let number = settings.integer(name, default: -1, in: -1...Int.max, documentation)
            return number > 0 ? Int64(number) : nil
        }
        login = BucketLogin(settings)
        format = ObjectFormat(settings)
        layout = ObjectLayout(settings)
        mostRecords =
            settings.optionalInteger(
                "flush.size", in: 1...Int.max, "The records after which objects are closed.") ?? 1
        if !settings.has("flush.size") { settings.refuse("flush.size", "this setting is required") }
        interval = milliseconds(
            "rotate.interval.ms", "The span of the records' times in an object.")
        schedule = milliseconds(
            "rotate.schedule.interval.ms", "Closes objects at its multiples since midnight.")
        onNull = settings.choice(
            "behavior.on.null.values", default: .fail, "What becomes of tombstones.")
        mostSpilledBytes = settings.integer(
            "s3.spill.max.bytes", default: 2 << 30, in: 0...(16 << 30),
            "The most bytes of open objects in temporary files.")
        files = SpillFiles(settings.host)
        runtime = settings.host.runtime
    }

    func open(_ assigned: [EventPartition], _ context: any ConnectorContext) async throws
        -> [EventPartition: Int64]
    {
        self.context = context
        partitions = [:]
        bytes = 0
        let bucket = if let bucket { bucket } else { try await login.open(runtime) }
        self.bucket = bucket
        let root = "\(layout.root)_apus-sinks/\(HTTPAddress.escaped(context.name))/"
        // A wrong address or key shows at once.
        if assigned.isEmpty { _ = try await bucket.keys(in: root + "+/") }
        let claimed = try await assigned.mapConcurrently { [files] in
            try await PartitionObjects(claiming: $0, under: root, in: bucket, files, context)
        }
        for each in claimed { partitions[each.partition] = each }
        return partitions.compactMapValues(\.durable)
    }

    func write(_ records: [ConnectRecord], of partition: EventPartition, upTo next: Int64)
        async throws
    {
        let now = runtime.wallTime
        for record in records {
            guard let offset = record.origin?.raw.offset else { continue }
            partitions[partition]?.advance(to: offset)
            if record.value.value.isNull, onNull == .ignore { continue }
            do { try await add(record, at: offset, of: partition, now: now) } catch let error
                as ConnectError where error.kind == .record
            {
                try await reject(record, because: error)
            }
            if partitions[partition]?.closed.count ?? 0 >= Self.mostClosed { try await store() }
        }
        partitions[partition]?.advance(to: next)
        if (partitions[partition]?.closed.last?.end ?? partitions[partition]?.durable) != next {
            begin(partition, at: next, now: now)
        }
        if partitions[partition]?.closed.isEmpty == false { try await store() }
    }

    func flush() async throws -> [EventPartition: Int64] {
        if exchange(&isLastFlush, with: false) { try await drain() }
        let now = runtime.wallTime
        for partition in Array(partitions.keys) {
            guard let cut = partitions[partition]?.open else { continue }
            let isIdle = cut.records == 0 && now - cut.clock >= Self.emptyMilliseconds
            if isIdle || isDue(cut, now: now) { partitions[partition]?.close() }
        }
        try await store()
        return partitions.compactMapValues(\.durable)
    }

    func expectLastFlush() { isLastFlush = true }

    /// Writes all cuts, whether or not they are due.
    func drain() async throws {
        for partition in Array(partitions.keys) { partitions[partition]?.close() }
        try await store()
    }

    func close() async {
        partitions = [:]
        bucket?.close()
    }

    private func reject(_ record: ConnectRecord, because error: ConnectError) async throws {
        do { try await context?.reject(record, because: error.description) } catch let stop
            as ConnectError where stop.kind == .record
        {
            // An operator may move the sink past the bad record, which must not skip those before it.
            try await drain()
            throw stop
        }
    }

    private func add(
        _ record: ConnectRecord, at offset: Int64, of partition: EventPartition, now: Int64
    ) async throws {
        if record.value.value.isNull {
            throw ConnectError(
                .record, "it is a tombstone; to leave those out, set behavior.on.null.values=ignore"
            )
        }
        let value = try format.bytes(of: record.value)
        let time = layout.isByTime || interval != nil ? try layout.times.time(of: record) : nil
        let size = value.count + format.separator.count
        if let cut = partitions[partition]?.open,
            cut.largestObjectBytes + size > Cut.mostObjectBytes || isDue(cut, now: now)
                || spans(cut, to: time)
        {
            partitions[partition]?.close()
        }
        if bytes + size + Cut.objectBytes > Self.mostBytes { try await makeRoom() }
        begin(partition, at: offset, now: now)
        // The cut is taken out, so that appending does not copy it.
        guard var cut = partitions[partition]?.open.take() else { return }
        let before = cut.bytes
        do {
            defer { partitions[partition]?.open = cut }
            let folder = try layout.folder(of: record, from: partition, at: time ?? cut.clock)
            try cut.append(value, format.separator, to: folder) {
                let stem = folder + layout.name(of: partition, from: offset)
                if (stem + "+100" + format.suffix).isObjectKey { return stem }
                throw ConnectError(
                    .record,
                    "its object's name would be too long, or have a control character or a part that is empty, . or .."
                )
            }
            cut.firstTime = cut.firstTime ?? time
        }
        bytes += cut.bytes - before
        let isFull = cut.records >= mostRecords
        partitions[partition]?.advance(to: offset + 1)
        if isFull { partitions[partition]?.close() }
    }

    private func begin(_ partition: EventPartition, at offset: Int64, now: Int64) {
        partitions[partition]?.begin(at: offset, now: now) {
            schedule.map { layout.times.next(every: $0, after: now) } ?? .max
        }
    }

    /// Whether the wall clock closes it.
    private func isDue(_ cut: Cut, now: Int64) -> Bool {
        if now >= cut.deadline { return true }
        guard layout.times.usesWallClock else { return false }
        return now - cut.clock >= interval ?? .max
            || layout.period(at: now) != layout.period(at: cut.clock)
    }

    /// Whether a record with this time would make it span `rotate.interval.ms`.
    private func spans(_ cut: Cut, to time: Int64?) -> Bool {
        guard let interval, let time, let first = cut.firstTime else { return false }
        return time - first >= interval
    }

    // MARK: Making room

    /// Frees half of the memory. It spills the largest cuts, and closes them only if that fails or is not enough.
    private func makeRoom() async throws {
        try await store()
        try await closeOldestIfFull()
        var problem =
            files.bytes + bytes > mostSpilledBytes
            ? "s3.spill.max.bytes is too low" : "they are in too many folders"
        do { try await spill() } catch let error as FileError {
            problem = "\(error); give the process a TMPDIR with room"
        }
        let early = largest(by: \.bytes) { $0.inherited.isEmpty }
        if !early.isEmpty, mostSpilledBytes > 0, !exchange(&hasWarnedOfSpilling, with: true) {
            context?.warn("objects are closed early, as records cannot be spilled: \(problem)")
        }
        for partition in early { partitions[partition]?.close() }
        try await store()
        let repeating = partitions.values.filter { !$0.inherited.isEmpty }
        guard repeating.reduce(0, { $0 + $1.bytes }) > 3 * Self.mostBytes else { return }
        throw ConnectError(
            .outage,
            "an interrupted write must be repeated, and its records cannot be spilled: \(problem)")
    }

    /// The partitions with the largest open cuts, as many as it takes to free half of the memory.
    private func largest(by size: (Cut) -> Int, where isChosen: (PartitionObjects) -> Bool)
        -> [EventPartition]
    {
        let sizes = partitions.values.filter(isChosen).map {
            ($0.partition, $0.open.map(size) ?? 0)
        }
        var staying = bytes
        return sizes.sorted { $0.1 > $1.1 }.prefix { _, size in
            defer { staying -= size }
            return size > 0 && staying > Self.mostBytes / 2
        }.map(\.0)
    }

    /// A file stays until all cuts in it are written, so the oldest cuts go first.
    private func closeOldestIfFull() async throws {
        while files.bytes + bytes > mostSpilledBytes {
            let free = partitions.values.filter(\.inherited.isEmpty).compactMap { each in
                each.open?.oldestFile.map { (partition: each.partition, file: $0) }
            }
            guard let oldest = free.map(\.file).min() else { return }
            context?.warn("objects are closed early, as the open ones fill s3.spill.max.bytes")
            for each in free where each.file == oldest { partitions[each.partition]?.close() }
            try await store()
        }
    }

    private func spill() async throws {
        let isAllowed = files.bytes + bytes <= mostSpilledBytes
        let chosen = largest(by: \.spillableBytes) { isAllowed || !$0.inherited.isEmpty }
        let parts = chosen.flatMap { partitions[$0]?.open?.objects.map(\.inMemory) ?? [] }
        // Each file takes a descriptor, so none is small.
        guard parts.reduce(0, { $0 + $1.count }) >= Self.mostBytes / 8 else { return }
        var extents = try await files.write(parts)[...]
        for partition in chosen { partitions[partition]?.open?.replaceMemory(with: &extents) }
        countBytes()
    }

    private func countBytes() { bytes = partitions.values.reduce(0) { $0 + $1.bytes } }

    private func store() async throws {
        let now = runtime.wallTime
        let ready = partitions.values.filter { $0.needsStoring(at: now) }
        guard !ready.isEmpty, let bucket, let context else { return }
        let stored = try await ready.mapConcurrently { [format] in
            var each = $0
            try await each.store(as: format, in: bucket, context)
            return each
        }
        for each in stored { partitions[each.partition] = each }
        countBytes()
    }
}
