internal import ApusObjectStorage
internal import ApusPrimitives
internal import ApusRecordFormat
internal import Testing

@testable internal import ApusClusterBackup

/// The store is a directory here. The interop suite runs the commands against a real server.
@Suite("A backup in a bucket") struct BucketBackupTests {
    private let place: Place
    private let store: DirectoryObjectStore
    private let partitions = (0..<3).map {
        TopicPartition(topic: "a", partition: PartitionIndex($0))
    }

    init() throws {
        place = try Place()
        store = DirectoryObjectStore(place.path)
    }

    /// One run that appends `count` records of 1,000 bytes to each partition.
    private func run(count: Int, commits: Bool = true) throws -> ClusterBackup {
        try ClusterBackupDirectory.expectBackup(in: store, mayBeEmpty: true)
        let lock = try BucketLock(in: store)
        defer { lock.release() }
        let sizes = BucketFiles.Sizes(fileBytes: 8000, memoryBytes: 16_000, shortFileBytes: 3000)
        let directory = ClusterBackupDirectory(
            files: try BucketFiles(store, lock: lock, sizes: sizes))
        var backup = try directory.manifest() ?? ClusterBackup(clusterID: "c")
        backup.topics = [
            .init(name: "a", id: .zero, partitionCount: 3, replicationFactor: 1, copiedSince: .none)
        ]
        try directory.removeUnlisted()
        var written: Set<UInt32> = []
        for partition in repeatElement(partitions, count: count).joined() {
            var builder = RecordBatchBuilder()
            builder.append(
                timestamp: Timestamp(1), key: nil, value: Bytes([UInt8](repeating: 7, count: 1000)))
            let batch = try RecordBatch(atFrontOf: builder.build())
            written.insert(try directory.append([batch], to: partition, in: &backup))
        }
        guard commits else { return backup }
        try directory.commit(backup, written: written)
        try directory.removeUnlisted()
        return backup
    }

    @Test("runs add to it, short files are merged, and what a killed run wrote is removed")
    func runs() throws {
        _ = try run(count: 20, commits: false)
        #expect(try store.entries(under: "records/").count > 3)
        _ = try run(count: 1)
        #expect(try run(count: 1).files.count == 3)
        _ = try run(count: 20, commits: false)
        let backup = try run(count: 20)
        #expect(
            Set(try store.entries(under: "records/").map(\.key)) == Set(backup.files.map(\.name)))
        #expect(backup.files.allSatisfy { $0.size < 9100 })
        // The objects are a directory's files, so either way reads them.
        let bucket = ClusterBackupDirectory(files: try BucketFiles(store, lock: nil))
        for directory in [
            bucket, try ClusterBackupDirectory(reading: place.path, PosixFileSystem()),
        ] {
            let plan = try BackupRestorePlan(directory.completeManifest { _ in }, in: directory)
            #expect(partitions.map { plan.counts[$0] } == [22, 22, 22])
        }
    }

    @Test("one run holds the lock, and one that was taken for dead changes nothing any more")
    func lock() throws {
        let first = try BucketLock(in: store)
        let files = try BucketFiles(store, lock: first)
        try first.renew()
        #expect(throws: BackupFailure.self) { try BucketLock(in: store) }
        let held = try store.entries(under: BucketLock.folder)
        try #require(held.count == 1)
        try PosixFileSystem().setModified(
            "\(place.path)/\(held[0].key)", to: Timestamp(held[0].modified - 61_000))
        let second = try BucketLock(in: store)
        #expect(throws: BackupFailure.self) { try files.replace("x", with: .empty) }
        #expect(throws: BackupFailure.self) { try files.remove(["x"]) }
        try second.renew()
        second.release()
        #expect(try store.entries(under: "") == [])
    }

    @Test("a run deletes nothing that a restore is reading, until that has ended or is long dead")
    func lease() throws {
        let first = try run(count: 1)
        let lease = try #require(BucketLease(in: store))
        let reader = ClusterBackupDirectory(files: try BucketFiles(store, lock: nil))
        // It moves the short files into new ones.
        _ = try run(count: 1)
        let plan = try BackupRestorePlan(first, in: reader)
        #expect(partitions.map { plan.counts[$0] } == [1, 1, 1])
        lease.release()
        #expect(try run(count: 0).files.count == store.entries(under: "records/").count)

        try lease.renew()
        let held = try #require(try store.entries(under: BucketLease.folder).first)
        try PosixFileSystem().setModified(
            "\(place.path)/\(held.key)", to: Timestamp(held.modified - 301_000))
        #expect(try run(count: 1).files.count == store.entries(under: "records/").count)
        #expect(try store.entries(under: BucketLease.folder) == [])
    }

    @Test("a prefix with other objects is left alone")
    func foreign() throws {
        #expect(throws: BackupFailure.self) {
            try ClusterBackupDirectory.expectBackup(in: store, mayBeEmpty: false)
        }
        try store.wait { store.put("records/1.batches", ObjectData([1]), then: $0) }
        #expect(throws: BackupFailure.self) { try run(count: 1) }
        #expect(try store.entries(under: "").map(\.key) == ["records/1.batches"])
    }
}
