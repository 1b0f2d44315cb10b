import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Synchronization
import Testing

/// A damaged small file: the directory opens, a line says so, and nothing is lost that a log knows.
@Suite struct SmallFileTests {
    private static let checkpoints = [
        "recovery-point-offset-checkpoint", "replication-offset-checkpoint",
        "log-start-offset-checkpoint", "cleaner-offset-checkpoint",
    ]
    private static let other = TopicPartition(topic: "u", partition: PartitionIndex(0))

    /// Two logs with three records each, all on disk, and checkpoints that know them.
    private func filled(_ scene: Scene, isClean: Bool) throws {
        let (directory, log) = try scene.create()
        let other = try directory.createLog(
            Self.other, topicID: TopicID(high: 3, low: 4), configuration: scene.configuration)
        for log in [log, other] {
            for number in 0..<3 as Range<Int32> { try log.append("\(number)", epoch: number) }
            try log.flush()
        }
        try directory.writeCheckpoints()
        if isClean { try directory.close() }
    }

    private func write(_ text: String, to path: String) throws {
        let file = try PosixFileSystem().open(path, .replace)
        if !text.isEmpty { try file.write(Bytes(text), at: 0) }
    }

    @Test(
        "no checkpoint that cannot be read keeps a directory from being opened",
        arguments: checkpoints, [true, false])
    func checkpoint(name: String, isClean: Bool) throws {
        for text in ["garbage", "0\n2\nt 0 3\n", "0\n1\nt zero 3\n", "7\n0\n", "\u{0}\u{0}\u{0}"] {
            let scene = try Scene()
            try filled(scene, isClean: isClean)
            try write(text, to: scene.path + "/" + name)
            do {
                let directory = try scene.open()
                #expect(directory.report.findings.isEmpty)
                for log in directory.logs { #expect(try log.values() == ["0", "1", "2"]) }
                #expect(scene.lines.contains("\(name) is damaged"))
                try directory.writeCheckpoints()
            }
            // It is rewritten, whatever it is to say.
            let (lines, directory) = (scene.lines.count("is damaged"), try scene.open())
            #expect(scene.lines.count("is damaged") == lines)
            #expect(directory.logs.count == 2)
            try directory.close()
        }
    }

    @Test(
        "without recovery points damage is cut at a log's end alone, also at the next start",
        arguments: [true, false])
    func lostRecoveryPoint(isAtEnd: Bool) throws {
        let scene = try Scene()
        scene.directory.expectDamage()
        try filled(scene, isClean: false)
        try write("garbage", to: scene.path + "/recovery-point-offset-checkpoint")
        let name = "00000000000000000000.log"
        var bytes = try scene.content(name).array
        let size = bytes.count / 3
        // The last byte of the first batch, or of the last.
        bytes[isAtEnd ? bytes.count - 1 : size - 1] ^= 1
        try scene.write(Bytes(bytes), to: name)
        for _ in 0..<2 {
            let (directory, log) = try scene.reopen()
            #expect(try directory.log(Self.other)?.values() == ["0", "1", "2"])
            if isAtEnd {
                #expect(try log.values() == ["0", "1"])
            } else {
                guard case .corrupt(_, 0, let reason)? = logError({ _ = try log.values() }) else {
                    Issue.record("the damaged log is used")
                    return
                }
                #expect(reason.contains("offset 1") || scene.lines.contains("offset 1"))
                #expect(try scene.content(name).array == bytes)
            }
            // As housekeeping would, and then the process dies.
            try directory.writeCheckpoints()
        }
    }

    @Test("a damaged partition.metadata costs its log the topic id, and others nothing")
    func partitionMetadata() throws {
        for text in ["", "garbage", "version: 0\ntopic_id: !\n", "version: 1\n"] {
            let scene = try Scene()
            scene.directory.expectDamage()
            try filled(scene, isClean: true)
            try write(text, to: scene.partitionPath + "/partition.metadata")
            let (directory, log) = try scene.reopen()
            #expect(scene.lines.contains("partition.metadata is damaged"))
            #expect(try log.topicID == .zero && log.values() == ["0", "1", "2"])
            #expect(directory.log(Self.other)?.topicID == TopicID(high: 3, low: 4))
            let topicID = TopicID(high: 1, low: 2)
            try directory.adoptLog(
                scene.partition, topicID: topicID, configuration: scene.configuration)
            try directory.close()
            #expect(try scene.reopen().1.topicID == topicID)
        }
    }

    @Test(
        "leader epochs that cannot be read are taken from the batches", arguments: [true, false])
    func leaderEpochs(isClean: Bool) throws {
        let scene = try Scene()
        try filled(scene, isClean: isClean)
        try write("0\n9\n", to: scene.partitionPath + "/leader-epoch-checkpoint")
        let (directory, log) = try scene.reopen()
        #expect(try log.values() == ["0", "1", "2"])
        #expect(scene.lines.contains("leader-epoch-checkpoint is damaged"))
        #expect(try log.latestEpoch == LeaderEpoch(2))
        #expect(try log.endOffset(forEpoch: LeaderEpoch(0))?.endOffset == Offset(1))
        #expect(try log.leaderEpoch(of: Offset(1)) == LeaderEpoch(1))
        try directory.close()
        #expect(try scene.content("leader-epoch-checkpoint").text == "0\n3\n0 0\n1 1\n2 2\n")
    }

    @Test(
        "logs are deleted together, and taken out of the checkpoints together when they are made again"
    )
    func manyMadeAgain() throws {
        let scene = try Scene()
        scene.faults.plan.withLock { $0.hasVolume = true }
        let directory = try scene.open()
        let new = (0..<50).map { number in
            LogDirectory.NewLog(
                partition: TopicPartition(topic: "many", partition: PartitionIndex(number)),
                topicID: TopicID(high: 1, low: 2), configuration: scene.configuration)
        }
        for log in try directory.createLogs(new) { try log.append("old") }
        try directory.writeCheckpoints()
        let waits = Atomic(0)
        scene.faults.plan.withLock {
            $0.onDiskWait = { if $0 == directory.path { waits.add(1, ordering: .relaxed) } }
        }
        #expect(directory.deleteLogs(new.map(\.partition)).isEmpty)
        let directorySyncs = waits.load(ordering: .relaxed)
        #expect(directorySyncs == 1)
        let before = scene.faults.syncs.load(ordering: .relaxed)
        let logs = try directory.createLogs(new)
        // One for each checkpoint: the directories are synced with the file system.
        #expect(scene.faults.syncs.load(ordering: .relaxed) <= before + 4)
        #expect(try logs.allSatisfy { try $0.values().isEmpty })
        try directory.close()
    }
}
