import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import LogCore
import Testing

final class ManualClock: Clock {
    private let milliseconds = Locked<Int64>(0)

    func advance(_ count: Int64) { milliseconds.withLock { $0 += count } }
    func monotonic() -> MonotonicTime {
        .init(nanoseconds: milliseconds.withLock { $0 } * 1_000_000)
    }
    func wall() -> Timestamp { Timestamp(1_700_000_000_000 + milliseconds.withLock { $0 }) }
}

private struct Inline: BackgroundWork {
    func submit(to _: BackgroundLane, _ job: @escaping @Sendable () -> Void) -> Bool {
        job()
        return true
    }
}

extension FaultyObjectStore {
    /// A store in a directory, with short pages.
    convenience init(_ path: String, _ world: World) {
        self.init(DirectoryObjectStore(path, world: world, pageEntries: 7))
    }

    func keys(_ prefix: String = "") throws -> [String] {
        try finished { base.reduce(prefix: prefix, into: [], { $0.append($1.key) }, then: $0) }
    }
}

/// The result of a call that completes before it returns.
func finished<Value: Sendable, Failure: Error>(
    _ start: (@escaping @Sendable (Result<Value, Failure>) -> Void) -> Void
) throws -> Value {
    let slot = Locked<Result<Value, Failure>?>(nil)
    start { result in slot.withLock { $0 = result } }
    return try #require(slot.withLock { $0 }).get()
}

/// The text of what `body` throws.
func failure(_ body: () throws -> Void) -> String {
    do { try body() } catch { return "\(error)" }
    return "no error"
}

/// Files in memory, a clock, and an object store, all on the caller's thread.
struct Scene {
    static let tiny = ArchiveSizes(
        pieceBytes: 600, smallPieceBytes: 200, pageEntries: 2, rangeBytes: 256)

    let clock = ManualClock()
    let world: World
    let objects: FaultyObjectStore
    let messages = Locked<[String]>([])

    init(diskBytes: Int = 1 << 30) {
        world = World(
            clock: clock, random: PosixRandom(),
            files: MemoryFileSystem(capacity: diskBytes, clock: clock),
            background: Inline(),
            log: MessageLog { [messages] _, line in messages.withLock { $0.append(line) } })
        objects = FaultyObjectStore("/bucket", world)
    }

    func settings(localBytes: Int? = nil, sizes: ArchiveSizes = tiny) -> ArchiveSettings {
        var settings = ArchiveSettings(objects)
        (settings.interval, settings.localBytes, settings.sizes) = (nil, localBytes, sizes)
        return settings
    }

    func open(_ path: String, _ archive: ArchiveSettings?, reserveBytes: Int = 0) throws -> LogStore
    {
        var options = LogStore.Options()
        (options.housekeepingInterval, options.archive) = (nil, archive)
        return try LogStore.open(path, options: options, world: world, reserveBytes: reserveBytes)
    }

    /// Restores everything to a new directory, and opens that without the archive.
    func restored(sizes: ArchiveSizes = tiny) throws -> LogStore {
        let path = "/copy-\(UUID128.random(world.random))"
        try LogStore.restore(from: settings(sizes: sizes), to: path, world: world)
        return try open(path, nil)
    }

    func flip(_ path: String, at position: Int) throws {
        let file = try world.files.open(path, .readWrite)
        try file.write(Bytes([file.read(count: 1, at: position)[0] ^ 1]), at: position)
    }
}

/// A log with an uploader, and the part of the controller.
final class Leader {
    static let keys = ArchiveKeys(folder: "cluster")

    let scene: Scene
    let log: Log
    let reader: ArchiveReader
    let uploads: ArchiveUploads
    var head: ArchiveHead
    private(set) var uploader: ArchiveUploader?
    private let reports = Locked<[UploadReport]>([])
    /// The delays that the rate has asked for, with their jobs.
    let timers = Locked<[(Int64, @Sendable () -> Void)]>([])

    init(
        _ scene: Scene = Scene(), log: Log? = nil, sizes: ArchiveSizes = Scene.tiny,
        cacheBytes: Int = 1 << 20
    )
        throws
    {
        var configuration = LogConfiguration()
        (configuration.segmentBytes, configuration.retentionMilliseconds) = (2000, -1)
        self.scene = scene
        self.log =
            try log
            ?? LogDirectory.open("/logs", world: scene.world).createLog(
                TopicPartition(topic: "t", partition: PartitionIndex(0)),
                topicID: .random(scene.world.random), configuration: configuration)
        reader = ArchiveReader(
            scene.objects, world: scene.world, sizes: sizes, cacheBytes: cacheBytes
        ) {
            [timers] delay, job in timers.withLock { $0.append((delay, job)) }
        }
        uploads = ArchiveUploads(reader)
        head = ArchiveHead(archive: .random(scene.world.random), start: try self.log.logStartOffset)
        elect()
    }

    var archive: PartitionArchive {
        PartitionArchive(Self.keys, partition: log.topicPartition.partition, head: head)
    }

    /// Starts a new uploader, which knows only the head.
    func elect() {
        uploader?.stop()
        uploader = ArchiveUploader(log, keys: Self.keys, uploads) { [reports] report in
            reports.withLock { $0.append(report) }
        }
    }

    /// Appends batches of one record and about 170 bytes.
    func append(_ count: Int = 1, epoch: Int32 = 0, time: Timestamp? = nil) throws {
        for _ in 0..<count {
            var builder = RecordBatchBuilder()
            let now = scene.clock.wall()
            builder.append(
                timestamp: time ?? now, key: nil, value: Bytes([UInt8](repeating: 7, count: 100)))
            try log.append(builder.build(), leaderEpoch: LeaderEpoch(epoch), now: now)
        }
    }

    func takeReports() -> [UploadReport] { reports.withLock { exchange(&$0, with: []) } }

    func poll(upTo bound: Offset? = nil, interval: Int64 = 0) throws -> [UploadReport] {
        uploader?.poll(head, upTo: try bound ?? log.logEndOffset, intervalMilliseconds: interval)
        return takeReports()
    }

    /// Polls and commits until nothing is proposed any more. Throws a reported failure.
    func upload(upTo bound: Offset? = nil, interval: Int64 = 0) throws {
        var isBusy = true
        while exchange(&isBusy, with: false) {
            for report in try poll(upTo: bound, interval: interval) {
                if case .failure(let error) = report { throw error }
                guard case .proposal(let proposal, let isAdoption) = report else { continue }
                head = try #require(head.appending(proposal, mayJump: isAdoption))
                isBusy = true
            }
        }
    }

    func read(from offset: Int64, maxBytes: Int = 1 << 20) throws -> ArchiveSlice {
        var read = ArchiveRead(from: Offset(offset), maxBytes: maxBytes)
        read.isCommitted = true
        return try finished { reader.read(read, in: archive, then: $0) }
    }

    /// The base offsets of all archived batches.
    func offsets() throws -> [Int64] {
        var (next, found) = (head.start, [Int64]())
        while next < head.end {
            let slice = try read(from: next.rawValue)
            var batches = RecordBatches(slice.records)
            while let batch = try batches.next() { found.append(batch.header.baseOffset.rawValue) }
            try #require(slice.end > next)
            next = slice.end
        }
        return found
    }
}

extension LogPartition {
    func all(from position: ReadPosition = .earliest) throws -> [LogRecord] {
        var (reader, records) = (reader(from: position), [LogRecord]())
        while let record = try reader.next() { records.append(record) }
        return records
    }
}
