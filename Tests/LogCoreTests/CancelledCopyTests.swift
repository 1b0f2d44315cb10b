import ApusPrimitives
import ApusTestDoubles
import LogCore
import Synchronization
import Testing

@Suite("Cancelling a backup or a restore")
struct CancelledCopyTests {
    private let scene: Scene
    private let copy: String
    private let files = PosixFileSystem()

    init() throws {
        scene = try Scene()
        copy = scene.directory.path + "/copy"
    }

    /// Runs `call` in a task, which is cancelled at its step of that number. Returns whether it has completed.
    ///
    /// - Parameter watch: arranges for its argument to be called at each step.
    private func completes(
        cancelledAt number: Int, watch: (@escaping @Sendable () -> Void) -> Void,
        _ call: @escaping @Sendable () async throws -> Void
    ) async throws -> Bool {
        let gate = AsyncStream<Void>.makeStream()
        let steps = Atomic(0)
        let task = Task {
            for await _ in gate.stream {}
            try await call()
        }
        watch { if steps.add(1, ordering: .relaxed).newValue == number { task.cancel() } }
        defer { watch {} }
        gate.continuation.finish()
        do { try await task.value } catch is CancellationError { return false }
        return true
    }

    private func fill(_ store: LogStore) throws {
        let topic = try store.openTopic("t", settings: TopicSettings().withSmallSegments)
        for _ in 0..<3 { try topic.append(RecordBytes(String(repeating: "x", count: 400))) }
    }

    /// The records in the copy. That fails if it has a file that its manifest lacks.
    private func copiedCount() throws -> Int {
        var (reader, count) = (try ReadOnlyStore.open(copy).topic("t").reader(), 0)
        while try reader.next() != nil { count += 1 }
        return count
    }

    @Test("a backup that is cancelled at any step leaves the last one, and the next one works")
    func backup() async throws {
        let store = try LogStore.open(scene.path, world: scene.world)
        try fill(store)
        try await store.backup(to: copy)
        try fill(store)
        var step = 1
        while try await !completes(
            cancelledAt: step,
            watch: { tick in scene.faults.plan.withLock { $0.onDiskWait = { _ in tick() } } },
            { [copy] in try await store.backup(to: copy) })
        {
            #expect(try copiedCount() == 3)
            step += 1
        }
        #expect(step > 3)
        #expect(try copiedCount() == 6)
        try await store.close()
    }

    @Test("a restore that is cancelled at any request leaves nothing, and the next one works")
    func restore() async throws {
        let objects = FaultyObjectStore(DirectoryObjectStore(scene.directory.path + "/archive"))
        let archive = ArchiveSettings(objects)
        var options = LogStore.Options()
        options.archive = archive
        let store = try await LogStore.open(scene.path, options: options)
        try fill(store)
        try await store.close()
        var step = 1
        while try await !completes(
            cancelledAt: step,
            watch: { tick in
                objects.fail { _ in
                    tick()
                    return false
                }
            }, { [copy] in try await LogStore.restore(from: archive, to: copy) })
        {
            #expect(try files.attributes(copy) == nil)
            step += 1
        }
        #expect(step > 3)
        #expect(try copiedCount() == 3)
    }
}
