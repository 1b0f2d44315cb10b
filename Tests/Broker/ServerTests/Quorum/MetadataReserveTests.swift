import ApusPrimitives
import Testing

@testable import ApusCoordination

@Suite("The reserve of the metadata log") struct MetadataReserveTests {
    @Test("its content gives a compressing file system nothing to save")
    func incompressible() throws {
        let directory = "/tmp/apus-reserve-\(UUID128.random(PosixRandom()))"
        let files = PosixFileSystem()
        try files.createDirectory(directory)
        defer { removeTree(directory) }
        MetadataReserve(directory: directory, files: files).refill()
        let file = try files.open("\(directory)/\(MetadataReserve.fileName)", .readWrite)
        #expect(try file.size() == 4 << 20)
        // File systems compress records of 128 KiB.
        let count = 128 << 10
        let record = try file.read(count: count, at: 1 << 20, into: ByteStorage(capacity: count))
        let words = stride(from: 0, to: count, by: 8).map { record.load(at: $0, as: UInt64.self) }
        #expect(Set(words).count == count / 8)
    }
}
