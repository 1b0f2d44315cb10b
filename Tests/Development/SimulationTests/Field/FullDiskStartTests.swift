import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusSimulation

@Suite("A node that is killed while its disk is full", .needsOptimiser)
struct FullDiskStartTests {
    @Test("it starts although the metadata log's index must be rebuilt", arguments: [1, 3])
    func rebuildsIndex(count: Int) throws {
        let field = try DiskField(of: count)
        // Enough metadata for index entries, which stay in memory until the log is closed.
        for number in 0..<60 { try field.create("topic-\(number)", on: [1]) }
        let node = field.node(1)
        for _ in 0..<3 {
            node.kill()
            node.trouble(spare: 0, slowSyncs: nil)
            node.start()
            try field.until("it is up", within: 10_000) { node.isUp }
        }
    }
}
