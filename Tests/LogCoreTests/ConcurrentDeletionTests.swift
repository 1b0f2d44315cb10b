import Dispatch
import LogCore
import Testing

@Suite("Deletions that overlap")
struct ConcurrentDeletionTests {
    @Test("move no cursor past records that it has not read")
    func unreadRecords() throws {
        let store = try StoreRig().open()
        let partition = try store.createTopic("t").partition(0)
        let cursor = try store.cursor(named: "c")
        for start in stride(from: Int64(0), to: 10_000, by: 10) {
            try cursor.commit(start, in: partition)
            try partition.append((0..<10).map { _ in NewRecord("v") })
            let deletions = DispatchGroup()
            for _ in 0..<6 {
                DispatchQueue.global().async(group: deletions) {
                    try? partition.deleteRecords(before: start + 10)
                }
            }
            deletions.wait()
            try #require(try partition.startOffset == start + 10)
            try #require(try cursor.position(of: partition) == start)
        }
    }
}
