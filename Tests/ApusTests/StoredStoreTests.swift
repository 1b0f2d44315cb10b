internal import Foundation
internal import LogCore
internal import Testing

/// `shared/stored` beside the repository, or nil if it is absent.
private let storedDirectory = Golden.directory.map { $0 + "/../stored" }.flatMap {
    FileManager.default.fileExists(atPath: $0) ? $0 : nil
}

/// The archives that hold a store. Those of brokers are opened by `InteropTests/cases/stored.py`.
private let storeNames = storedDirectory.map { directory in
    ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? [])
        .filter { $0.contains("-store-") && $0.hasSuffix(".json") }
        .map { String($0.dropLast(".json".count)) }.sorted()
}

@Suite("Stores that earlier releases wrote", .enabled(if: storedDirectory != nil))
struct StoredStoreTests {
    private let place: Place

    init() throws { place = try Place() }

    private func unpack(_ name: String) throws -> String {
        let archive = try #require(storedDirectory) + "/\(name).tar.xz"
        let tar = try Process.run(
            URL(fileURLWithPath: "/usr/bin/env"),
            arguments: ["tar", "-xf", archive, "-C", place.path])
        tar.waitUntilExit()
        try #require(tar.terminationStatus == 0)
        return place.path + "/store"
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

    /// The store's contents, in the form of the JSON file.
    private func state(of store: LogStore) throws -> [String: Any] {
        var topics: [String: Any] = [:]
        var cursors: [String: [String: Int64]] = [:]
        for topic in store.topics() {
            let settings = topic.settings
            let words = [
                settings.cleanup.rawValue, settings.compression.rawValue,
                settings.durability.rawValue, "\(settings.segmentBytes)",
                "\(settings.retentionBytes ?? -1)",
            ]
            topics[topic.name] = [
                "settings": words.joined(separator: " "),
                "partitions": try topic.partitions.map(contents),
            ]
            for name in try store.cursorNames() {
                for partition in topic.partitions {
                    cursors[name, default: [:]]["\(topic.name):\(partition.index)"] =
                        try store.cursor(named: name).position(of: partition)
                }
            }
        }
        return ["topics": topics, "cursors": cursors]
    }

    private func json(_ object: Any) throws -> String {
        let data = try JSONSerialization.data(withJSONObject: object, options: .sortedKeys)
        return String(decoding: data, as: UTF8.self)
    }

    @Test("every record, setting and cursor is read back", arguments: storeNames ?? [])
    func opens(name: String) throws {
        let file = URL(fileURLWithPath: try #require(storedDirectory) + "/\(name).json")
        let all = try JSONSerialization.jsonObject(with: Data(contentsOf: file)) as? [String: Any]
        let expected = try json(try #require(all?["state"]))
        let path = try unpack(name)
        // The second time it opens what this release has left.
        for _ in 0..<2 {
            let store = try LogStore.open(path)
            #expect(store.recovery.wasClosedCleanly && store.recovery.findings.isEmpty)
            #expect(try json(state(of: store)) == expected)
            try store.close()
        }
    }

    @Test("the first release's topics still accept appends that are larger than a batch")
    func largeAppends() throws {
        let path = try unpack("3198177-store-clean")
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
