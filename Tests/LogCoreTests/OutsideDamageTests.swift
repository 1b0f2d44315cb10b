import ApusLogEngine
import ApusPrimitives
import LogCore
import Testing

@Suite("A log that was truncated from outside after a clean stop") struct OutsideDamageTests {
    @Test("has its checkpoints lowered before new records replace the lost ones")
    func checkpoints() throws {
        let scene = try Scene()
        let (first, written) = try scene.create()
        for number in 0..<10 { try written.append("old \(number)") }
        written.highWatermark = Offset(10)
        try first.close()
        let name = "00000000000000000000.log"
        let content = try scene.content(name)
        try scene.write(content.slice(0..<content.count / 2), to: name)

        let (second, log) = try scene.reopen()
        for number in 5..<12 { try log.append("new \(number)") }
        // What a crash would leave now.
        let copy = scene.directory.path + "/crashed"
        try TemporaryDirectory.copy(scene.path, to: copy)
        let points = try PosixFileSystem().readAll(
            copy + "/recovery-point-offset-checkpoint", limit: 1000)
        #expect(points.text == "0\n1\nt 0 5\n")
        let crashed = try scene.open(copy: copy)
        #expect(crashed.log(scene.partition)?.restoredHighWatermark == Offset(5))
        try crashed.close()
        try second.close()
    }
}
