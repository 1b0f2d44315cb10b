import ApusBrokerHarness
import ApusTestSupport
import Foundation
import Testing

@testable import apus

@Suite("Recovery keeps what it recovers")
struct RecoveryTests {
    private let bucket: TestBucket
    /// It has no topics, and shows what the newest catalog has.
    private let empty: TestBroker

    init() throws {
        bucket = try TestBucket()
        empty = try bucket.broker("log.retention.ms=3600000")
    }

    /// Produces each word on its own, so that it gets a piece of its own, and waits until a catalog has them.
    private func archive(
        _ words: String..., in topic: String, from first: Int = 0, at broker: TestBroker
    )
        async throws
    {
        if first == 0 { try await expect("topic create \(topic) --partitions 1", at: broker) }
        for (count, word) in zip((first + 1)..., words) {
            try await expect("produce \(topic)", input: word + "\n", at: broker)
            try await wait(for: "archive restore", at: empty, toSay: "\(topic) 1 \(count) ")
        }
    }

    /// The word after `label` in the plan of a restore.
    private func planned(_ label: Substring) async throws -> Substring {
        let words = await run("archive restore", at: empty).text.split(separator: " ")
        return words[try #require(words.firstIndex(of: label)) + 1]
    }

    /// Ends the delete delay, and waits until a sweep has erased a topic that is deleted now.
    private func sweep(_ broker: TestBroker) async throws {
        try await expect("config set --all-brokers remote.storage.delete.delay.ms=0", at: broker)
        try await expect("topic create litter --partitions 1", at: broker)
        try await expect("produce litter", input: "discarded\n", at: broker)
        try await wait(for: "archive status", at: broker, toSay: "litter 1 1 ")
        try await expect("topic delete litter --execute", at: broker)
        try await eventually {
            guard bucket.holds("discarded") else { return true }
            _ = await run("archive status", at: broker)
            return false
        }
    }

    @Test("a deleted topic comes back from an older catalog, and no sweep erases it")
    func deletedTopic() async throws {
        let broker = try bucket.broker()
        try await archive("a", "b", in: "t", at: broker)
        let (folder, catalog) = (try await planned("folder"), try await planned("catalog"))
        try await expect("topic delete t --execute", at: broker)
        try await wait(for: "archive restore", at: empty, toSay: "stay deleted")
        let restore = "archive restore --folder=\(folder)"
        try await expect("\(restore) --list", at: broker, says: "CATALOG", "\(catalog) 2")
        try await expect("\(restore) --catalog 999", at: broker, .failed, says: "no catalog 999")
        try await expect(
            "\(restore) --catalog \(catalog) --execute", at: broker, says: "newer catalogs")
        try await sweep(broker)
        try await expect("consume t --format %s,", at: broker, says: "a,b,")
    }

    @Test("a topic keeps the retention that came from the lost broker's file")
    func retention() async throws {
        let old = try bucket.broker()
        try await archive("a", in: "t", at: old)
        old.stop()
        try await expect("archive restore --execute", at: empty, says: "t retention.ms=-1")
        try await expect("config get --topic t", at: empty, says: "retention.ms -1")
    }

    @Test(
        "a node on an older disk is not resumed, and its advice leads to the whole history",
        arguments: ["", "x\n", "x\ny\nz\n"])
    func olderDisk(writes: String) async throws {
        let takesWrites = !writes.isEmpty
        let (disk, copy) = (bucket.directory + "/disk", bucket.directory + "/copy")
        var broker = try bucket.broker("log.dirs=\(disk)")
        try await archive("a", in: "t", at: broker)
        broker.stop()
        try FileManager.default.copyItem(atPath: disk, toPath: copy)
        broker = try bucket.broker("log.dirs=\(disk)")
        try await archive("b", "c", in: "t", from: 1, at: broker)
        // As a sweep does once the disk is older than the delete delay.
        if writes == "x\n" {
            try FileManager.default.removeItem(atPath: bucket.objects(".manifest")[0])
        }
        broker.stop()

        broker = try bucket.broker("log.dirs=\(copy)")
        try await wait(for: "archive status", at: broker, toSay: "halted", "apus archive resume")
        // Its new records get the same leader epochs as the lost ones.
        if takesWrites { try await expect("produce t", input: writes, at: broker) }
        let restore = "archive restore --folder \(try await planned("folder")) --execute"
        try await expect(
            "archive resume", at: broker, .failed, says: "records of t-0", restore,
            takesWrites ? "you have to choose" : "runs on older disks")
        broker.stop()
        try await expect(restore, at: empty)
        try await sweep(empty)
        try await expect("consume t --format %s,", at: empty, says: "a,b,c,")
    }

    @Test("a refused resume names a topic that only the older disk still has")
    func undoneDeletion() async throws {
        let (disk, copy) = (bucket.directory + "/disk", bucket.directory + "/copy")
        var broker = try bucket.broker("log.dirs=\(disk)")
        try await archive("a", in: "precious", at: broker)
        broker.stop()
        try FileManager.default.copyItem(atPath: disk, toPath: copy)
        broker = try bucket.broker("log.dirs=\(disk)")
        try await expect("topic delete precious --execute", at: broker)
        try await archive("b", in: "t", at: broker)
        broker.stop()
        broker = try bucket.broker("log.dirs=\(copy)")
        try await wait(for: "archive status", at: broker, toSay: "halted")
        try await expect(
            "archive resume", at: broker, .failed, says: "has deleted records of precious-0",
            "you have to choose")
    }

    @Test("a damaged footer of the last piece is in the plan, and does not stop the restore")
    func damagedFooter() async throws {
        let old = try bucket.broker()
        try await archive("a", "b", in: "t", at: old)
        old.stop()
        let piece = URL(fileURLWithPath: bucket.objects(".piece")[1])
        var bytes = try Data(contentsOf: piece)
        bytes[bytes.count - 1] ^= 1
        try bytes.write(to: piece)
        try await expect(
            "archive restore --execute", at: empty, says: "t-0", "damaged", "is restored")
        try await expect("archive restore --keep-expired", at: empty, says: "changes nothing")
    }

    @Test("a cluster that has all of the other's records is resumed")
    func resume() async throws {
        let old = try bucket.broker()
        try await archive("a", in: "t", at: old)
        try await expect("archive restore --execute", at: empty)
        empty.stop()
        try await expect("produce t", input: "b\n", at: old)
        try await wait(for: "archive status", at: old, toSay: "halted")
        try await expect("archive resume", at: old, says: "has resumed")
        try await wait(for: "archive status", at: old, toSay: "active", "t 1 2 ")
    }

    @Test("a group goes back to where its output is archived")
    func groups() async throws {
        let old = try bucket.broker()
        try await archive("a", "b", "c", in: "input", at: old)
        try await archive("A", in: "output", at: old)
        let commit = "group reset-offsets job --topic input --execute --to-offset"
        try await expect("\(commit) 1", at: old)
        try await wait(for: "archive restore", at: empty, toSay: "groups 1")
        try await expect("config set --all-brokers remote.storage.interval.ms=900000", at: old)
        try await wait(
            for: "config get --broker 1 remote.storage.interval.ms", at: old, toSay: "900000")
        try await expect("produce output", input: "B\nC\n", at: old)
        try await expect("\(commit) 3", at: old)
        try await expect("group reset-offsets late --topic input --execute --to-offset 3", at: old)
        try await wait(for: "archive restore", at: empty, toSay: "groups 2", "output 1 1 ")
        old.stop()
        try await expect("archive restore --execute", at: empty)
        try await expect("group describe job", at: empty, says: "input 0 1 3")
        try await expect("group describe late", at: empty, says: "input 0 0 3")
    }

    @Test(
        "a restore names a lost object, and brings back what the others have",
        arguments: [
            (".manifest", 2, "no record is lost", "a,b,c,d,"),
            ("/identity", 0, "identity", "a,b,c,d,"),
            (".piece", 1, "offsets 1 to 1 are lost", "a,c,d,"),
            (".piece", 2, "offsets 2 to 2 are lost", "a,b,d,"),
        ])
    func lostObject(kind: String, place: Int, warning: String, records: String) async throws {
        let old = try bucket.broker()
        try await archive("a", "b", "c", in: "t", at: old)
        old.stop()
        try FileManager.default.removeItem(atPath: bucket.objects(kind)[place])
        try await expect("archive restore --execute", at: empty, says: warning, "is restored")
        try await expect("produce t", input: "d\n", at: empty)
        try await wait(for: "archive status", at: empty, toSay: "active", "t 1 4 ")
        try await sweep(empty)
        try await expect("consume t --format %s,", at: empty, says: records)
    }

    @Test("a drill reads the history, and writes nothing to the bucket")
    func drill() async throws {
        let living = try bucket.broker()
        try await archive("a", in: "t", at: living)
        try await expect("archive restore --drill --execute", at: empty, says: "as a drill")
        try await expect("produce t", input: "rehearsed\n", at: empty)
        try await expect("consume t --format %s,", at: empty, says: "a,rehearsed,")
        try await expect("archive resume --discard-other", at: empty, says: "is a drill")
        try await expect("archive status", at: empty, says: "drill")
        try await expect("produce t", input: "b\n", at: living)
        try await wait(for: "archive restore", at: try bucket.broker(), toSay: "t 1 2 ")
        try await expect("archive status", at: living, says: "active")
        #expect(!bucket.holds("rehearsed") && bucket.objects("catalogs/0000001").isEmpty)
    }
}
