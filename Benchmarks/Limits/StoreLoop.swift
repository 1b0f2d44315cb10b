internal import ApusPrimitives
internal import LogCore

/// Uses an embedded store in a process of its own, whose costs `CostsScenario` counts.
enum StoreLoop {
    /// The records that one pass lends.
    static let blockSize = 100

    static func run(in path: String, appends: Int, reads: Int, loans: Int) throws(BenchmarkFailed) {
        do {
            let store = try LogStore.open(path)
            let partition = try store.createTopic("t").partition(0)
            let value = RecordBytes([UInt8](repeating: 0x61, count: 100))
            for _ in 0..<blockSize { try partition.append(value, durability: .pageCache) }
            for _ in 0...loans / blockSize { try partition.forEachRecord { _, _, _, _ in } }
            for _ in 0...appends { try partition.append(value, durability: .pageCache) }
            for _ in 0...reads { _ = try partition.read(from: .offset(0), maxRecords: 1) }
            try store.close()
        } catch { throw BenchmarkFailed("\(error)") }
    }
}
