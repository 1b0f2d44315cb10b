internal import ApusLogEngine
internal import ApusTestSupport
internal import Foundation
internal import LogCore
internal import Testing

/// The directories of brokers are opened by `InteropTests/cases/stored.py`.
@Suite("Stores that earlier releases wrote")
struct StoredStoreTests {
    private static let keys = "stored-5b104f76/5b104f76-keys-clean"
    private static let keysBackup = "stored-5b104f76/5b104f76-storebackup-clean"

    private let place: Place

    init() throws { place = try Place() }

    /// Returns the path of the unpacked store.
    private func unpack(_ name: String) throws -> String {
        let folder = place.path + "/" + name
        try unpackFixture(name, into: folder)
        return folder + "/store"
    }

    private func expectedState(of name: String) throws -> String {
        let data = try Data(contentsOf: URL(fileURLWithPath: fixture(name + ".json")))
        let all = try JSONSerialization.jsonObject(with: data) as? [String: Any]
        return try json(try #require(all?["state"]))
    }

    private func hex(_ bytes: RecordBytes?) -> Any {
        bytes?.map { String(Int($0) + 256, radix: 16).dropFirst() }.joined() ?? NSNull()
    }

    private func contents(of partition: LogPartition) throws -> [String: Any] {
        var records: [[Any]] = []
        var reader = partition.reader()
        while let record = try reader.next() {
            let headers = record.headers.map { [$0.name, hex($0.value)] }
            records.append([
                record.offset, record.timestamp, hex(record.key), hex(record.value), headers,
            ])
        }
        return try ["start": partition.startOffset, "end": partition.endOffset, "records": records]
    }

    /// A topic, in the form of the JSON files in `stored`.
    private func plain(_ topic: Topic) throws -> [String: Any] {
        let settings = topic.settings
        let words = [
            settings.cleanup.rawValue, settings.compression.rawValue,
            settings.durability.rawValue, "\(settings.segmentBytes)",
            "\(settings.retentionBytes ?? -1)",
        ]
        return [
            "settings": words.joined(separator: " "),
            "partitions": try topic.partitions.map(contents),
        ]
    }

    /// A topic with what reading by key finds, in the form of the JSON files in `stored-5b104f76`.
    private func keyed(_ topic: Topic) throws -> [String: Any] {
        let keys = (0..<9).map { "k\($0)" } + ["absent"]
        func byKey(_ read: (RecordBytes) throws -> Any) rethrows -> [String: Any] {
            Dictionary(uniqueKeysWithValues: try keys.map { ($0, try read(RecordBytes($0))) })
        }
        let settings = topic.settings
        let words = [
            "\(settings.indexesKeys)", "\(settings.deletesAfterCursors.sorted())",
            "\(settings.splitBatchBytes ?? -1)", settings.compression.rawValue,
            "\(settings.retention == nil)",
        ]
        let partitions = try topic.partitions.map { partition in
            var all = try contents(of: partition)
            all["histories"] = try byKey { try partition.history(forKey: $0).records.map(\.offset) }
            return all
        }
        return [
            "settings": words.joined(separator: " "), "partitions": partitions,
            "newest": try byKey { hex(try topic.newestValue(forKey: $0)) },
        ]
    }

    private func state(
        of store: LogStore, _ describe: (Topic) throws -> [String: Any]
    ) throws -> String {
        var topics: [String: Any] = [:]
        var cursors: [String: [String: Int64]] = [:]
        for topic in store.topics() {
            topics[topic.name] = try describe(topic)
            for name in try store.cursorNames() {
                for partition in topic.partitions {
                    cursors[name, default: [:]]["\(topic.name):\(partition.index)"] =
                        try store.cursor(named: name).position(of: partition)
                }
            }
        }
        return try json(["topics": topics, "cursors": cursors])
    }

    private func json(_ object: Any) throws -> String {
        let data = try JSONSerialization.data(withJSONObject: object, options: .sortedKeys)
        return String(decoding: data, as: UTF8.self)
    }

    @Test(
        "every record, setting and cursor is read back",
        arguments: ["stored/3198177-store-clean", "stored/7b765c6-store-clean"])
    func opens(name: String) throws {
        let path = try unpack(name)
        // The second time it opens what this release has left.
        for _ in 0..<2 {
            let store = try LogStore.open(path)
            #expect(store.recovery.wasClosedCleanly && store.recovery.findings.isEmpty)
            // Its `page-cache` was the default then, so those topics are synced now.
            let expected = try expectedState(of: name).replacing(" page-cache ", with: " synced ")
            #expect(try state(of: store, plain) == expected)
            try store.close()
        }
    }

    @Test("key indexes and a backup are read back", arguments: [keys, keysBackup])
    func opensWithKeys(name: String) throws {
        let path = try unpack(name)
        for _ in 0..<2 {
            let store = try LogStore.open(path)
            #expect(store.recovery.findings.allSatisfy { !$0.isDamage })
            #expect(try state(of: store, keyed) == expectedState(of: name))
            try store.close()
        }
    }

    @Test("a store goes on backing up into its stored backup")
    func continuesBackup() throws {
        let backup = try unpack(Self.keysBackup)
        let store = try LogStore.open(try unpack(Self.keys))
        _ = try store.backup(to: backup)
        try store.close()
        let copy = try LogStore.open(backup)
        #expect(try state(of: copy, keyed) == expectedState(of: Self.keys))
        try copy.close()
    }

    @Test("the first release's topics still accept appends that are larger than a batch")
    func largeAppends() throws {
        let path = try unpack("stored/3198177-store-clean")
        let values = (0..<30).map { RecordBytes("\($0) " + String(repeating: "x", count: 80)) }
        for round in 0..<2 {
            let store = try LogStore.open(path)
            // Its batches are limited to 1000 bytes.
            let orders = try store.topic("orders").partition(0)
            let appended = try orders.append(values.map { NewRecord($0) })
            var reader = orders.reader(from: .offset(appended.offset))
            for value in values { #expect(try reader.next()?.value == value) }
            // This rewrites the list of topics, which must keep the setting.
            _ = try store.createTopic("new-\(round)")
            try store.close()
        }
    }
}
