import ApusLogEngine
import ApusPrimitives
import Synchronization
import Testing

@Suite("What the log says of a full disk")
struct FullDiskLineTests {
    @Test("refused appends are told once a minute, with the directory and their number")
    func refusedAppends() throws {
        let scene = try Scene()
        let (_, log) = try scene.create()
        scene.faults.plan.withLock { $0.room = 0 }
        func refuse(_ count: Int) {
            for _ in 0..<count { #expect(throws: LogError.self) { try log.append("a") } }
        }
        refuse(200)
        #expect(scene.lines.count("is full") == 1)
        #expect(
            scene.lines.contains("\(scene.path) is full")
                && scene.lines.contains("space: free some"))
        scene.clock.advance(by: 60_000)
        refuse(1)
        #expect(scene.lines.count("is full") == 2)
        #expect(scene.lines.contains("line: 200"))
        scene.faults.plan.withLock { $0.room = nil }
        try log.append("b")
        #expect(try log.values() == ["b"])
    }
}
