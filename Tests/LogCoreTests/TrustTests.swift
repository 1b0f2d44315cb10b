import ApusLogEngine
import ApusPrimitives
import Testing

@Suite("Which records may be sent without a check") struct TrustTests {
    private static let first = "00000000000000000000.log"
    private let scene: Scene

    init() throws {
        scene = try Scene {
            $0.segmentBytes = 1000
            $0.indexIntervalBytes = 150
        }
    }

    private func filled() throws -> (LogDirectory, Log) {
        let (directory, log) = try scene.create()
        for number in 10..<40 { try log.append("record \(number)", timestamp: scene.now.rawValue) }
        return (directory, log)
    }

    private func isTrusted(_ log: Log, from offset: Int64 = 0, maxBytes: Int = 1000) throws -> Bool
    {
        let slice = try log.read(from: Offset(offset), maxBytes: maxBytes)
        return slice.trust.byteCount == slice.count
    }

    @Test("new records need no probe, older ones a probe, and old ones a check")
    func aging() throws {
        let (directory, log) = try filled()
        #expect(try isTrusted(log) && log.read(from: .zero, maxBytes: 1000).trust.probe == nil)
        let written = scene.now
        scene.clock.advance(by: 1000)
        let slice = try log.read(from: .zero, maxBytes: 1000)
        #expect(slice.trust.probe == 0..<slice.count)
        let probe = FileProbe(modified: written, isCached: true)
        #expect(try log.noteProbe(probe, for: slice) == slice.count)
        #expect(try log.read(from: .zero, maxBytes: 1000).trust.probe == nil)
        scene.clock.advance(by: 600_000)
        #expect(try !isTrusted(log))
        #expect(try log.verify(from: .zero, byteCount: 1000) == nil && isTrusted(log))
        try directory.close()
    }

    @Test("records stay trusted if the system refuses to say whether they are cached")
    func refusedProbe() throws {
        let (directory, log) = try filled()
        let probe = FileProbe(modified: scene.now, isCached: nil)
        scene.clock.advance(by: 5000)
        let slice = try log.read(from: .zero, maxBytes: 1000)
        #expect(try log.noteProbe(probe, for: slice) == slice.count)
        try directory.close()
    }

    @Test("on a file system without a page cache, records can be sent right after their check")
    func neverCached() throws {
        let (directory, log) = try filled()
        let probe = FileProbe(modified: scene.now, isCached: false)
        scene.clock.advance(by: 100)
        #expect(try log.noteProbe(probe, for: log.read(from: .zero, maxBytes: 1000)) == 0)
        #expect(try log.verify(from: .zero, byteCount: 1000) == nil)
        scene.clock.advance(by: 100)
        let slice = try log.read(from: .zero, maxBytes: 1000)
        #expect(try slice.trust.probe != nil && log.noteProbe(probe, for: slice) == slice.count)
        try directory.close()
    }

    @Test("records that have just been checked need no probe")
    func justChecked() throws {
        let (directory, log) = try filled()
        scene.clock.advance(by: 600_001)
        #expect(try log.verify(from: .zero, byteCount: 1000) == nil)
        #expect(try isTrusted(log) && log.read(from: .zero, maxBytes: 1000).trust.probe == nil)
        #expect(try log.read(from: .zero, maxBytes: 1000, withTrust: false).trust.byteCount == 0)
        try directory.close()
    }

    @Test(
        "a flipped base offset does not withhold the batch before it", arguments: [0, 4], [5, 7])
    func batchBefore(from offset: Int64, byte: Int) throws {
        let (directory, log) = try filled()
        let size = try log.read(from: .zero, maxBytes: 1).count
        let position = 5 * size + byte
        let file = try PosixFileSystem().open("\(scene.partitionPath)/\(Self.first)", .readWrite)
        let pristine = try scene.content(Self.first)[position]
        try file.write(Bytes([pristine ^ 4]), at: position)
        scene.clock.advance(by: 600_001)
        #expect(try log.verify(from: Offset(offset), byteCount: 1000) != nil)
        let slice = try log.read(from: Offset(offset), maxBytes: 1000)
        #expect(slice.trust.byteCount == (5 - Int(offset)) * size)
        try file.write(Bytes([pristine]), at: position)
        try directory.close()
    }

    @Test("whichever bit flips, a reader of single batches gets the right one or none")
    func everyBit() throws {
        let (directory, log) = try filled()
        let pristine = try scene.content(Self.first)
        let size = try log.read(from: .zero, maxBytes: 1).count
        let file = try PosixFileSystem().open("\(scene.partitionPath)/\(Self.first)", .readWrite)
        for position in 0..<pristine.count {
            for mask: UInt8 in position % size == 7 ? [1, 2, 4, 8, 16] : [4] {
                try file.write(Bytes([pristine[position] ^ mask]), at: position)
                scene.clock.advance(by: 600_001)
                let offset = Offset(Int64(position / size))
                // A header that cannot be read throws, and so nothing is sent.
                _ = try? log.verify(from: offset, byteCount: 1)
                if let slice = try? log.read(from: offset, maxBytes: 1) {
                    #expect(slice.trust.byteCount == 0, "mask \(mask) at \(position)")
                }
            }
            try file.write(Bytes([pristine[position]]), at: position)
        }
        try directory.close()
    }
}
