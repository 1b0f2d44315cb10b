import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("Checking and repairing an archive") struct RepairTests {
    private static let everything = Offset.zero..<Offset(.max)

    /// Eight pieces of three records, which were uploaded one by one, and no garbage.
    private func leader() throws -> Leader {
        let leader = try Leader(cacheBytes: 0)
        for round in 0..<8 {
            try leader.append(3, epoch: Int32(round / 3))
            try leader.upload()
        }
        #expect(try leader.sweep() > 0)
        return leader
    }

    @Test("an object is named if it is missing or damaged, and is replaced from the log")
    func fromLog() throws {
        let leader = try leader()
        for (place, ending) in [".piece", ".page", ".manifest"].flatMap({ [$0, $0] }).enumerated() {
            let key = try #require(try leader.keys(ending).first)
            if place.isMultiple(of: 2) { try leader.remove(key) } else { try leader.damage(key) }
            #expect(try leader.check(Self.everything).losses.map(\.key) == [key])
            let before = leader.head
            try leader.repair()
            #expect(leader.head.version == before.version + 1 && leader.head.size == before.size)
            try leader.sweep()
            #expect(try leader.check(Self.everything).losses.isEmpty)
            #expect(try leader.offsets() == Array(0..<24))
        }
    }

    @Test(
        "a manifest or a page is rebuilt from the pieces alone", arguments: [".manifest", ".page"])
    func fromPieces(ending: String) throws {
        let leader = try leader()
        for key in try leader.keys(ending) { try leader.remove(key) }
        let pieces = try leader.keys(".piece")
        try leader.repair(usesLog: false)
        #expect(try leader.keys(".piece") == pieces)
        #expect(try leader.offsets() == Array(0..<24))
        let epochs = try finished { leader.reader.installation(of: leader.archive, then: $0) }
            .epochs
        #expect(epochs.map(\.epoch.rawValue) == [0, 1, 2])
    }

    @Test("a piece that may be garbage is copied, so a sweep under an older head does no harm")
    func doubtfulPiece() throws {
        let leader = try leader()
        try leader.append(3, epoch: 2)
        // Two leaders store the same records under one version, and the second one commits.
        _ = try leader.poll()
        leader.elect()
        try leader.upload()
        let (base, twins) = (leader.archive, try leader.keys(".piece").suffix(2))
        try leader.append(3, epoch: 2)
        try leader.upload()
        try leader.remove(leader.archive.key(leader.archive.manifestName))
        try leader.repair(usesLog: false)
        _ = try finished { leader.reader.sweep(base: base, then: $0) }
        #expect(try leader.offsets() == Array(0..<30))
        try leader.sweep()
        #expect(try Set(leader.keys(".piece")).isDisjoint(with: twins))
    }

    @Test(
        "a piece of an abandoned history does not replace a lost manifest's",
        arguments: [false, true])
    func abandonedHistory(usesLog: Bool) throws {
        let leader = try leader()
        let other = try Leader(leader.scene, log: Leader().log, cacheBytes: 0)
        for round in 0..<8 { try other.append(3, epoch: Int32(round / 3)) }
        other.head = leader.head
        try other.append(3, epoch: 2, time: Timestamp(1))
        try other.upload()
        leader.scene.clock.advance(1000)
        for count in [2, 1] {
            try leader.append(count, epoch: 2, time: Timestamp(2))
            try leader.upload()
        }
        for key in try leader.keys(".manifest") { try leader.remove(key) }
        try leader.repair(usesLog: usesLog)
        let headers = try (24..<27).map {
            try RecordBatchHeader(reading: leader.read(from: $0).records)
        }
        #expect(headers.allSatisfy { $0.maxTimestamp == Timestamp(2) })
    }

    @Test("offsets that nothing has fail their reads, and come back with their piece")
    func placeholder() throws {
        let leader = try leader()
        let piece = try leader.keys(".piece")[7]
        let saved = try finished { leader.scene.objects.get(piece, range: 0..<1 << 20, then: $0) }
        for key in try [piece] + leader.keys(".manifest") { try leader.remove(key) }
        try leader.repair(usesLog: false)
        #expect(try leader.check().losses.map(\.offsets) == [Offset(21)..<Offset(24)])
        #expect(failure { _ = try leader.read(from: 21) }.contains("has no object"))
        try leader.append(3, epoch: 2)
        try leader.upload()
        try finished { leader.scene.objects.put(piece, saved, then: $0) }
        #expect(try leader.sweep() == 0)
        try leader.repair(usesLog: false)
        #expect(try leader.offsets() == Array(0..<27))
    }

    @Test("a damaged piece stays until it is skipped, which keeps its sound batches")
    func skippedDamage() throws {
        let leader = try leader()
        try leader.damage(try leader.keys(".piece")[2], at: 260)
        let before = leader.head
        try leader.repair(usesLog: false)
        #expect(leader.head == before)
        try leader.repair(usesLog: false, skipping: Self.everything)
        #expect(try leader.check(Self.everything).losses.isEmpty)
        #expect(try leader.offsets() == Array(0..<24))
        let counts = try (6..<9).map {
            try RecordBatchHeader(reading: leader.read(from: $0).records)
        }
        #expect(counts.map(\.recordCount) == [1, 0, 1])
    }

    @Test("a transaction whose abort marker is skipped stays aborted", arguments: [false, true])
    func skippedAbort(isManifestLost: Bool) throws {
        let leader = try Leader(cacheBytes: 0)
        let producer = ProducerID(7)
        try leader.beginTransaction(of: producer)
        try abortTransaction(of: producer, leader)
        try leader.remove(try leader.keys(".piece")[1])
        if isManifestLost {
            for key in try leader.keys(".manifest") { try leader.remove(key) }
            try leader.repair(usesLog: false)
        }
        #expect(failure { _ = try leader.read(from: 0) }.contains("has no object"))
        try leader.repair(usesLog: false, skipping: Self.everything)
        #expect(try leader.read(from: 0).aborted.map(\.producerID) == [producer])
    }

    @Test("a skipped abort is inferred even if the piece before it has a damaged footer")
    func skippedAbortAfterDamage() throws {
        let (leader, producer) = (try Leader(cacheBytes: 0), ProducerID(7))
        try leader.beginTransaction(of: producer)
        try leader.append(3)
        try leader.upload()
        try abortTransaction(of: producer, leader)
        let pieces = try leader.keys(".piece")
        try leader.damageFooter(pieces[1])
        try leader.remove(pieces[2])
        #expect(try leader.check().losses.map(\.key) == [pieces[1], pieces[2]])
        try leader.repair(usesLog: false, skipping: Self.everything)
        #expect(try leader.read(from: 0).aborted.map(\.producerID) == [producer])
    }

    @Test("an abort is inferred if its page and the piece before it are lost too", arguments: 0..<2)
    func skippedAbortWithoutPage(page: Int) throws {
        let (leader, producer) = (try Leader(cacheBytes: 0), ProducerID(7))
        try leader.beginTransaction(of: producer)
        for piece in 1..<8 {
            try leader.append(3)
            if piece == 2 {
                try abortTransaction(of: producer, leader)
            } else {
                try leader.upload()
            }
        }
        try leader.sweep()
        let (pieces, pages) = (try leader.keys(".piece"), try leader.keys(".page"))
        for key in [pieces[1], pieces[2], pages[page]] { try leader.remove(key) }
        try leader.repair(usesLog: false)
        try leader.repair(usesLog: false, skipping: Self.everything)
        #expect(try leader.read(from: 0).aborted.map(\.producerID) == [producer])
    }

    @Test("a piece is not skipped while the one before it may still be put back")
    func skippedAfterLoss() throws {
        let (leader, producer) = (try Leader(cacheBytes: 0), ProducerID(7))
        try leader.beginTransaction(of: producer)
        try abortTransaction(of: producer, leader)
        let (pieces, before) = (try leader.keys(".piece"), leader.head)
        let saved = try finished {
            leader.scene.objects.get(pieces[0], range: 0..<1 << 20, then: $0)
        }
        for key in pieces { try leader.remove(key) }
        try leader.skip(Offset(1)..<Offset(2))
        #expect(leader.head == before)
        try finished { leader.scene.objects.put(pieces[0], saved, then: $0) }
        try leader.skip(Offset(1)..<Offset(2))
        #expect(try leader.read(from: 0).aborted.map(\.producerID) == [producer])
    }

    @Test("an abort is inferred past an earlier skip that could not read the footer before it")
    func skippedTwice() throws {
        let (leader, producer) = (try Leader(cacheBytes: 0), ProducerID(7))
        try leader.beginTransaction(of: producer)
        for _ in 0..<2 {
            try leader.append(3)
            try leader.upload()
        }
        try abortTransaction(of: producer, leader)
        let pieces = try leader.keys(".piece")
        try leader.damageFooter(pieces[1])
        for key in pieces[2...] {
            try leader.remove(key)
            for loss in try leader.check().losses { try leader.skip(loss.offsets) }
        }
        #expect(try leader.read(from: 0).aborted.map(\.producerID) == [producer])
    }

    @Test(
        "an abort is inferred even if more transactions were open than offsets are skipped",
        arguments: ["nothing", "another skip", "an upload"])
    func skippedAmongMany(sequel: String) throws {
        let leader = try Leader(cacheBytes: 0)
        for id in Int64(0)..<3 { try leader.beginTransaction(of: ProducerID(id)) }
        try abortTransaction(of: ProducerID(2), leader)
        try leader.remove(try leader.keys(".piece")[3])
        for key in try leader.keys(".manifest") + leader.keys(".page") { try leader.remove(key) }
        try leader.skip(Self.everything)
        if sequel == "another skip" {
            try leader.damage(try leader.keys(".piece")[3])
            try leader.skip(Self.everything)
        } else if sequel == "an upload" {
            leader.elect()
            try abortTransaction(of: ProducerID(0), leader)
        }
        #expect(try leader.read(from: 2).aborted.map(\.producerID).contains(ProducerID(2)))
    }

    private func abortTransaction(of producer: ProducerID, _ leader: Leader) throws {
        let now = leader.scene.clock.wall()
        var marker = RecordBatchBuilder(
            producer: .init(id: producer, epoch: ProducerEpoch(0), baseSequence: -1),
            isTransactional: true, isControl: true)
        marker.append(.endTransaction(.abort, coordinatorEpoch: 0), timestamp: now)
        try leader.log.append(marker.build(), leaderEpoch: LeaderEpoch(0), now: now)
        try leader.upload()
    }

    @Test(
        "a transaction that was open before a skipped last piece stays open",
        arguments: [false, true])
    func skippedEnd(isFooterDamaged: Bool) throws {
        let leader = try Leader(cacheBytes: 0)
        try leader.beginTransaction(of: ProducerID(7))
        for _ in 0..<2 {
            try leader.append(3)
            try leader.upload()
        }
        if isFooterDamaged { try leader.damageFooter(try leader.keys(".piece")[1]) }
        try leader.remove(try leader.keys(".piece")[2])
        for loss in try leader.check().losses { try leader.skip(loss.offsets) }
        let found = try finished { leader.reader.installation(of: leader.archive, then: $0) }
        #expect(ProducerSnapshot.openTransactions(in: found.producers).map(\.start) == [.zero])
    }

    @Test("an eviction is confirmed only up to a loss, and not at all by a store that fails")
    func confirming() throws {
        let leader = try leader()
        func confirm(_ offsets: Range<Offset>) throws -> Offset {
            try finished {
                ArchiveCheck.confirm(offsets, in: leader.archive, leader.reader, then: $0)
            }
            .soundEnd
        }
        try leader.remove(try leader.keys(".piece")[3])
        #expect(try confirm(Offset(0)..<Offset(5)) == Offset(6))
        #expect(try confirm(Offset(0)..<Offset(24)) == Offset(9))
        #expect(try confirm(Offset(12)..<Offset(24)) == Offset(24))
        leader.scene.objects.fail { $0.contains(".piece") }
        #expect(failure { _ = try confirm(Offset(0)..<Offset(5)) } == "the bucket is away")
    }
}

extension Leader {
    fileprivate func keys(_ ending: String) throws -> [String] {
        try scene.objects.keys().filter { $0.hasSuffix(ending) }
    }

    /// Uploads its first record as a piece that is not small.
    fileprivate func beginTransaction(of producer: ProducerID) throws {
        let now = scene.clock.wall()
        var builder = RecordBatchBuilder(
            producer: .init(id: producer, epoch: ProducerEpoch(0), baseSequence: 0),
            isTransactional: true)
        builder.append(timestamp: now, key: nil, value: Bytes([UInt8](repeating: 1, count: 300)))
        try log.append(builder.build(), leaderEpoch: LeaderEpoch(0), now: now)
        try upload()
    }

    fileprivate func remove(_ key: String) throws {
        try finished { scene.objects.delete(key, then: $0) }
    }

    fileprivate func damage(_ key: String, at position: Int = 20) throws {
        try scene.flip("/bucket/" + key, at: position)
    }

    fileprivate func damageFooter(_ key: String) throws {
        let size = try #require(try scene.world.files.attributes("/bucket/" + key)).size
        try damage(key, at: size - 1)
    }

    /// Like `skip-lost`, it downloads only the range that it gives up.
    fileprivate func skip(_ offsets: Range<Offset>) throws {
        try repair(usesLog: false, skipping: offsets, downloading: offsets)
    }

    @discardableResult fileprivate func sweep() throws -> Int {
        try finished { reader.sweep(base: archive, then: $0) }
    }

    fileprivate func check(_ downloaded: Range<Offset> = .zero..<Offset.zero) throws
        -> ArchiveFindings
    {
        var check = ArchiveCheck(archive)
        check.downloaded = downloaded
        return try finished { check.run(reader, then: $0) }
    }

    fileprivate func repair(
        usesLog: Bool = true, skipping: Range<Offset> = .zero..<Offset.zero,
        downloading: Range<Offset>? = nil
    ) throws {
        let findings = try check(downloading ?? .zero..<head.end)
        var repair = ArchiveRepair(findings, log: usesLog ? log : nil, topic: "t", uploads)
        repair.skipped = skipping
        guard let proposal = try finished({ repair.run(then: $0) }) else { return }
        head = try #require(head.repaired(by: proposal))
    }
}
