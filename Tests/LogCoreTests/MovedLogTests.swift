import ApusLogEngine
import ApusPrimitives
import Testing

@Suite("A log that is moved by hand between a stopped broker's directories") struct MovedLogTests {
    private let scene: Scene
    private let other: TemporaryDirectory
    private let files = PosixFileSystem()

    init() throws {
        scene = try Scene()
        other = try TemporaryDirectory()
        scene.directory.expectDamage()
    }

    private func open(_ path: String) throws -> LogDirectory {
        try LogDirectory.open(
            path, world: scene.world, keepsInventory: true,
            neighbors: [scene.path, other.path].filter { $0 != path }
        ) { [scene] _ in scene.configuration }
    }

    /// The log has three segments of one record each.
    private func createLog(in directory: LogDirectory) throws -> Log {
        let log = try directory.createLog(
            scene.partition, topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        for value in ["a", "b", "c"] {
            try log.roll(now: scene.now)
            try log.append(value)
        }
        try log.flush()
        return log
    }

    private func removeSegment(_ base: Int64) throws {
        try files.remove("\(other.path)/\(scene.partition)/\(LogFileName.name(Offset(base), .log))")
    }

    @Test("has not lost what retention had deleted", arguments: [false, true])
    func trimmed(isClean: Bool) throws {
        let source = try open(scene.path)
        var target = try open(other.path)
        let original = try createLog(in: source)
        try original.advanceLogStart(to: Offset(1))
        try original.applyRetention(now: Timestamp(1000))
        for directory in [source, target] {
            try directory.writeCheckpoints()
            if isClean { try directory.close() } else { directory.abandon() }
        }
        try files.rename(scene.partitionPath, to: "\(other.path)/\(scene.partition)")
        for _ in 0..<2 {
            target = try open(other.path)
            #expect(try target.log(scene.partition)?.values() == ["b", "c"])
            #expect(target.losses.isEmpty)
            try target.close()
        }
        // From now on, the new directory knows what the log has.
        try removeSegment(1)
        let log = try #require(try open(other.path).log(scene.partition))
        #expect(try log.values() == ["c"] && log.gaps == [Offset(1)..<Offset(2)])
    }

    /// Moves the log, and opens it twice with a kill between, in a new directory that does not know the old one.
    private func requireAfterMove(_ values: [String]) throws {
        try files.rename(scene.partitionPath, to: "\(other.path)/\(scene.partition)")
        for _ in 0..<2 {
            let target = try LogDirectory.open(other.path, world: scene.world, keepsInventory: true)
            #expect(try target.log(scene.partition)?.values() == values && target.losses.isEmpty)
            target.abandon()
        }
    }

    @Test("takes its start offset with it", arguments: [false, true])
    func deletedRecords(isClean: Bool) throws {
        let source = try open(scene.path)
        let log = try createLog(in: source)
        for start: Int64 in [1, 2] {
            try log.advanceLogStart(to: Offset(start))
            try source.writeCheckpoints()
        }
        if isClean { try source.close() } else { source.abandon() }
        try requireAfterMove(["c"])
    }

    @Test(
        "takes its start offset along although nobody has used it since an earlier release had it")
    func unopened() throws {
        var source = try open(scene.path)
        let log = try createLog(in: source)
        try log.append("d")
        try log.advanceLogStart(to: Offset(3))
        try source.close()
        let marks = try files.list(scene.partitionPath).filter { $0.contains("start") }
        try #require(marks.count == 1)
        try files.remove("\(scene.partitionPath)/\(marks[0])")
        source = try open(scene.path)
        try source.close()
        try requireAfterMove(["d"])
    }

    @Test("does not take a start offset that a truncation has lowered since")
    func loweredStart() throws {
        let source = try open(scene.path)
        let log = try createLog(in: source)
        try log.advanceLogStart(to: Offset(2))
        try source.writeCheckpoints()
        try log.truncateFully(startingAt: .zero)
        for value in ["x", "y", "z"] { try log.append(value) }
        try log.flush()
        source.abandon()
        try requireAfterMove(["x", "y", "z"])
    }

    @Test(
        "leaves the stop clean only if all of it has arrived",
        arguments: [nil, 0, 1, 2] as [Int64?])
    func arrival(emptied: Int64?) throws {
        let source = try open(scene.path)
        _ = try createLog(in: source)
        for directory in [source, try open(other.path)] {
            try directory.close(brokerEpoch: BrokerEpoch(7))
        }
        let moved = "\(other.path)/\(scene.partition)"
        try files.rename(scene.partitionPath, to: moved)
        if let emptied {
            _ = try files.open(moved + "/" + LogFileName.name(Offset(emptied), .log), .replace)
        }
        let intact = try open(scene.path).intactIncarnations
        #expect(intact.contains(BrokerEpoch(7), .zero) == (emptied == nil))
    }

    @Test(
        "has lost a segment that has not arrived, also on a new disk",
        arguments: [nil, 0, 1, 2] as [Int64?], [false, true])
    func missing(base: Int64?, isNewDisk: Bool) throws {
        let source = try open(scene.path)
        _ = try createLog(in: source)
        try source.close()
        if !isNewDisk { try open(other.path).close() }
        try files.rename(scene.partitionPath, to: "\(other.path)/\(scene.partition)")
        if let base { try removeSegment(base) }
        let directories = [try open(scene.path), try open(other.path)]
        let log = try #require(directories[1].log(scene.partition))
        #expect(try log.values().count == (base == nil ? 3 : 2))
        #expect((log.loss?.isCertain == true) == (base != nil))
        #expect(log.gaps == (base.flatMap { $0 < 2 ? [Offset($0)..<Offset($0 + 1)] : nil } ?? []))
    }

    @Test(
        "is missed after a crash if it has moved, but not if it was deleted",
        arguments: [false, true])
    func deleted(hasMoved: Bool) throws {
        let directory = try open(scene.path)
        _ = try createLog(in: directory)
        try directory.writeCheckpoints()
        #expect(directory.deleteLogs([scene.partition], haveMoved: hasMoved).isEmpty)
        directory.abandon()
        #expect(try open(scene.path).missesRecords(of: scene.partition) == hasMoved)
    }

    @Test("is told from one that was created after the last checkpoint")
    func created() throws {
        try open(scene.path).close()
        let directory = try open(other.path)
        try directory.writeCheckpoints()
        _ = try createLog(in: directory)
        directory.abandon()
        try removeSegment(0)
        #expect(try open(other.path).log(scene.partition)?.gaps == [Offset(0)..<Offset(1)])
    }
}
