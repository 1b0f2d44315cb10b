import ApusPrimitives
import Glibc
import Testing

@Suite("Closed standard streams")
struct StandardStreamTests {
    @Test("no file gets the number of a closed stream, which still cannot be used")
    func closedStreams() async {
        await #expect(processExitsWith: .success) {
            let files = PosixFileSystem()
            let paths = (0...2).map { "/tmp/apus-\(UUID128.random(PosixRandom()))-\($0)" }
            defer { for path in paths { try? files.remove(path) } }
            for stream in CInt(0)...2 { close(stream) }
            let opened = try paths.map { try files.open($0, .create) }
            #expect(PosixProcess.write(Bytes("printed"), to: .output)?.code == EBADF)
            #expect(PosixProcess.write(Bytes("printed"), to: .error)?.code == EBADF)
            #expect(throws: FileError.self) { try PosixProcess.readInput(atMost: 1).get() }
            for file in opened {
                #expect(try #require(file.descriptor) > 2)
                #expect(try file.size() == 0)
            }
        }
    }
}
