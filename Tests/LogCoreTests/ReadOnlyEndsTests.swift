import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusLogEngine
@testable import LogCore

@Suite("Where a read-only store stops reading")
struct ReadOnlyEndsTests {
    private let scene: Scene
    private let store: LogStore
    private let topic: Topic
    private let handle: ReadOnlyTopic

    init() throws {
        scene = try Scene()
        store = try LogStore.open(scene.path, world: scene.world)
        topic = try store.createTopic("t")
        handle = try ReadOnlyStore.open(scene.path).topic("t")
    }

    private func offsets(_ start: ReadOnlyReader) throws -> [Int64] {
        var (reader, offsets): (ReadOnlyReader, [Int64]) = (start, [])
        while let record = try reader.next() { offsets.append(record.offset) }
        return offsets
    }

    /// Closes the store with `count` batches, and changes one byte of the sixth.
    private func damage(byte position: Int, count: Int) throws {
        scene.directory.expectDamage()
        for _ in 0..<count { try topic.append("value") }
        try store.close()
        let path = scene.path + "/t-0/00000000000000000000.log"
        let file = try PosixFileSystem().open(path, .readWrite)
        try file.write(Bytes("?"), at: file.size() / count * 5 + position)
    }

    private func isDamage(_ body: () throws -> Void) -> Bool {
        if case .damaged = storeError(body) { true } else { false }
    }

    @Test("a handle from before partitions were added covers them")
    func oldHandle() throws {
        try topic.addPartitions(upTo: 2)
        try store.transaction { transaction in
            for partition in topic.partitions { try transaction.append("x", to: partition) }
        }
        #expect(try offsets(handle.snapshotReader()) == [0, 0])
        #expect(try offsets(handle.reader(from: .latest)) == [])
        #expect(try offsets(handle.reader(from: .offset(2))) == [0])
    }

    @Test("an added partition gets its turn while an old one is busy")
    func busyPartition() throws {
        var reader = handle.reader()
        #expect(try reader.next() == nil)
        try topic.addPartitions(upTo: 2)
        try topic.partition(1).append("new")
        let partitions = try (0..<4).map { _ in
            try topic.partition(0).append("x")
            return try reader.next()?.partition
        }
        #expect(partitions.contains(1))
    }

    @Test("synced damage near the end is not taken for the end")
    func damageNearEnd() throws {
        try damage(byte: 68, count: 20)
        #expect(isDamage { _ = try offsets(handle.snapshotReader()) })
        #expect(isDamage { _ = try handle.partition(0).offsets() })
    }

    @Test("a damaged base offset is an error, and no record has it", arguments: [20, 200])
    func baseOffset(count: Int) throws {
        try damage(byte: 5, count: count)
        var reader = handle.reader()
        for offset in 0..<5 as Range<Int64> { #expect(try reader.next()?.offset == offset) }
        #expect(isDamage { _ = try reader.next() })
        #expect(isDamage { _ = try offsets(handle.snapshotReader()) })
    }
}
