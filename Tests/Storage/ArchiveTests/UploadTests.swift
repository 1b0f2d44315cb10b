import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("A leader extends its archive")
struct UploadTests {
    @Test("records wait for the interval or for a piece's worth, and an idle log makes no request")
    func timing() throws {
        let leader = try Leader()
        try leader.append()
        try leader.upload(interval: 1000)
        #expect(leader.head.isEmpty && leader.uploader?.backlog.since == leader.scene.clock.wall())
        leader.scene.clock.advance(1000)
        try leader.upload(interval: 1000)
        #expect(leader.head.end == Offset(1) && leader.uploader?.backlog.bytes == 0)

        try leader.append(7)
        try leader.upload(interval: 1000)
        #expect(leader.head.end == Offset(6))
        // A new leader does not begin the interval again.
        leader.scene.clock.advance(1000)
        leader.elect()
        try leader.upload(interval: 1000)
        #expect(try leader.offsets() == Array(0..<8))
        _ = leader.scene.objects.takeCalls()
        try leader.upload()
        #expect(leader.scene.objects.takeCalls() == [])
    }

    @Test(
        "a small last piece is replaced, and a sweep leaves exactly what the base or a later head needs"
    )
    func sweep() throws {
        let leader = try Leader()
        for number in 0..<24 {
            try leader.append()
            try leader.upload()
            if number % 5 == 0 { leader.elect() }
        }
        #expect(leader.head.size == Int64(try leader.log.sizeInBytes))
        let all = try finished { leader.reader.neededObjects(of: leader.archive, then: $0) }
        #expect(all.count { $0.kind == .piece } < 16)
        leader.head = leader.head.trimming(ArchiveTrim(start: Offset(9)))
        let base = leader.archive
        try leader.append(9)
        try leader.upload()
        #expect(try finished { leader.reader.sweep(base: base, then: $0) } > 24)
        let needed = try finished { leader.reader.neededObjects(of: base, then: $0) }
        let left = try leader.scene.objects.keys().compactMap {
            Leader.keys.object(ofKey: $0)?.name
        }
        #expect(Set(left.filter { $0.version <= base.head.version }) == needed)
        let fresh = try Leader(leader.scene, log: leader.log)
        fresh.head = leader.head
        #expect(try fresh.offsets() == Array(9..<33))
    }

    @Test("the manifest and the requests of a read grow only with the logarithm of the history")
    func history() throws {
        let sizes = ArchiveSizes(pieceBytes: 1, pageEntries: 4)
        let leader = try Leader(sizes: sizes, cacheBytes: 0)
        try leader.append(300)
        try leader.upload()
        let path = "/bucket/" + leader.archive.key(leader.archive.manifestName)
        #expect(try #require(try leader.scene.world.files.attributes(path)).size < 16 * 85)
        _ = leader.scene.objects.takeCalls()
        #expect(try leader.read(from: 7).end == Offset(8))
        #expect(
            leader.scene.objects.takeCalls().count == 7 && leader.reader.counts.cachedBytes == 0)
    }

    @Test(
        "after a failure or a refusal no name is used again, and the lag shows while the store hangs"
    )
    func failures() throws {
        let leader = try Leader()
        let objects = leader.scene.objects
        try leader.append(6)
        objects.fail { $0.hasSuffix(".manifest") }
        #expect(failure { try leader.upload() } == "the bucket is away")
        #expect(try leader.poll().isEmpty && leader.uploader?.backlog.problem != nil)
        objects.fail { _ in false }
        leader.scene.clock.advance(500)
        #expect(try leader.poll().count == 1)
        // The pieces that were stored are not uploaded again.
        var puts = objects.takeCalls()
        #expect(puts.count { $0.hasSuffix(".piece") } == 2)

        leader.uploader?.refuse()
        leader.scene.clock.advance(1000)
        objects.hold()
        #expect(try leader.poll().isEmpty)
        try leader.append(2)
        _ = try leader.poll()
        #expect(leader.uploader?.backlog.bytes == Int64(try leader.log.sizeInBytes))
        leader.elect()
        objects.release()
        #expect(leader.takeReports().isEmpty)
        try leader.upload()
        puts += objects.takeCalls()
        #expect(Set(puts).count == puts.count && puts.allSatisfy { $0.hasPrefix("PUT") })
        #expect(try leader.offsets() == Array(0..<8))
    }

    @Test(
        "damage in the log is not archived: in a base offset, an epoch, a length or a record",
        arguments: [6, 7, 15, 11, 100])
    func damage(position: Int) throws {
        let leader = try Leader()
        try leader.append(3)
        let size = try leader.log.sizeInBytes / 3
        let path = "/logs/t-0/" + LogFileName.name(.zero, .log)
        try leader.scene.flip(path, at: size + position)
        #expect(failure { try leader.upload() }.contains("damaged"))
        #expect(try leader.scene.objects.keys() == [])
        try leader.scene.flip(path, at: size + position)
        leader.scene.clock.advance(500)
        try leader.upload()
        #expect(try leader.offsets() == [0, 1, 2])
    }

    @Test(
        "lost appends are adopted from a listed manifest, or else reported as a gap",
        arguments: [true, false])
    func lostMetadata(isListed: Bool) throws {
        let leader = try Leader()
        try leader.append(3)
        try leader.upload()
        let old = leader.head
        for epoch in 1...3 as ClosedRange<Int32> {
            try leader.append(10, epoch: epoch)
            if isListed { try leader.upload() }
        }
        try leader.log.advanceLogStart(to: Offset(25))
        try leader.log.applyRetention(now: ClusterTime(soleClock: leader.scene.clock.wall()))
        let first = try leader.log.firstStoredOffset
        try leader.append(1, epoch: 3)
        leader.head = old
        leader.elect()
        if !isListed {
            guard case .gap(let gap) = try leader.poll().first else { throw ArchiveError.busy }
            #expect(gap == Offset(3)..<first)
            leader.elect()
        }
        try leader.upload()
        let expected = (0..<34 as Range<Int64>).filter {
            isListed || $0 < 3 || $0 >= first.rawValue
        }
        #expect(try leader.offsets() == expected && leader.head.lastEpoch == LeaderEpoch(3))
        let installation = try finished { leader.reader.installation(of: leader.archive, then: $0) }
        #expect(
            installation.epochs.map(\.start.rawValue) == (isListed ? [0, 3, 13, 23] : [0, 25]))
    }

    @Test("a log with other records does not extend the archive")
    func divergence() throws {
        let leader = try Leader()
        try leader.append(4)
        try leader.upload()
        try leader.log.truncate(to: Offset(2))
        try leader.append(4, epoch: 1)
        #expect(failure { try leader.upload() }.contains("does not continue"))
    }

    @Test("a trim spoils no upload, even past the archive's end")
    func trimDuringUpload() throws {
        let leader = try Leader()
        try leader.append(9)
        guard case .proposal(let proposal, _) = try leader.poll(upTo: Offset(6)).first else {
            throw ArchiveError.busy
        }
        let trimmed = leader.head.trimming(ArchiveTrim(start: Offset(7)))
        leader.head = try #require(trimmed.appending(proposal))
        #expect(leader.head.isEmpty && leader.head.appending(proposal) == leader.head)
        try leader.upload()
        #expect(try leader.offsets() == [7, 8])
        #expect(leader.head.appending(proposal) == nil)
    }

    @Test("a rate delays the next upload by the time of the last one")
    func rate() throws {
        let leader = try Leader()
        leader.uploads.setRate(bytesPerSecond: 1000)
        try leader.append(6)
        #expect(try leader.poll().isEmpty && leader.uploads.counts.requests == 1)
        let (delay, job) = try #require(leader.timers.withLock { $0.popLast() })
        #expect(delay == leader.uploads.counts.bytes + 1)
        leader.scene.clock.advance(delay)
        job()
        #expect(leader.takeReports().count == 1)
    }

    @Test("an upload waits for lost records that may come back", arguments: [0, 3] as [Int64])
    func lostSegment(base: Int64) throws {
        let (scene, id) = (Scene(), TopicPartition(topic: "t", partition: PartitionIndex(0)))
        let files = scene.world.files
        let directory = try LogDirectory.open("/logs", world: scene.world, keepsInventory: true)
        _ = try files.open("/logs/meta.properties", .create)
        let log = try directory.createLog(
            id, topicID: .random(scene.world.random), configuration: LogConfiguration())
        let leader = try Leader(scene, log: log)
        for _ in 0..<3 {
            try log.roll(now: scene.clock.wall())
            try leader.append(3)
        }
        func move(_ path: String, to target: String) throws {
            try files.rename(path, to: target)
            directory.compareWithFiles(fileCount: 100)
            directory.adoptFileChanges()
        }
        let path = "/logs/t-0/" + LogFileName.name(Offset(base), .log)
        try move(path, to: "/away")
        try? leader.upload()
        #expect(leader.head.end <= Offset(base))
        try move("/away", to: path)
        leader.elect()
        try leader.upload()
        #expect(try leader.offsets() == Array(0..<9))
    }
}
