import ApusLogEngine
import ApusPrimitives
import ApusRecordFormat
import Testing

/// What damage does to a log that was written long ago, and what another replica's batches make good.
@Suite("Damaged batches are found and rewritten") struct LogRepairTests {
    private static let first = "00000000000000000000.log"

    /// A log of several segments with a batch for each of 30 offsets.
    private func filled(_ scene: Scene) throws -> (LogDirectory, Log) {
        let (directory, log) = try scene.create()
        for number in 0..<30 { try log.append("record \(number)", epoch: 3) }
        return (directory, log)
    }

    private func scene() throws -> Scene {
        try Scene {
            $0.segmentBytes = 500
            $0.indexIntervalBytes = 150
        }
    }

    /// What a healthy replica sends from an offset on.
    private func records(from offset: Offset, in log: Log) throws -> Bytes {
        let region = try #require(try log.read(from: offset, maxBytes: 1 << 20).region)
        return try region.file.read(count: region.count, at: region.position)
    }

    private func firstDamage(in log: Log) throws -> DamagedPlace? {
        var next = Offset.zero
        while true {
            switch try log.check(from: next, byteCount: 100, isClosedOnly: true) {
            case .sound(let end, _):
                #expect(end > next)
                next = end
            case .damaged(let place):
                #expect(place.next > next)
                return place
            case .end: return nil
            }
        }
    }

    @Test("whichever bit flips in a closed segment, all is as it was afterwards")
    func everyByte() throws {
        let (scene, other) = (try scene(), try scene())
        let (directory, log) = try filled(scene)
        let (otherDirectory, replica) = try filled(other)
        #expect(try firstDamage(in: log) == nil)
        let pristine = try scene.content(Self.first)
        #expect(pristine == (try other.content(Self.first)))
        let file = try PosixFileSystem().open(
            "\(scene.partitionPath)/\(Self.first)", .readWrite)
        let batchSize = try #require(try RecordBatches(pristine).first).bytes.count
        for position in 0..<pristine.count {
            // Nothing tells that a leader epoch is wrong.
            if (12..<16).contains(position % batchSize) { continue }
            try file.write(Bytes([pristine[position] ^ 4]), at: position)
            let place = try #require(try firstDamage(in: log), "a bit flipped at \(position)")
            #expect(place.position <= position)
            let repaired = try log.repair(place, with: records(from: place.offset, in: replica))
            guard case .repaired = repaired else {
                Issue.record("\(repaired) after a bit flipped at \(position)")
                return
            }
            #expect(try scene.content(Self.first) == pristine)
            #expect(
                try log.repair(place, with: records(from: place.offset, in: replica)) == .notNeeded)
        }
        try directory.close()
        try otherDirectory.close()
    }

    @Test("batches that are not the same bytes, or not sound themselves, change nothing")
    func otherBytes() throws {
        let (scene, other) = (try scene(), try scene())
        scene.directory.expectDamage()
        let (_, log) = try filled(scene)
        let (_, replica) = try other.create()
        // As a log that was compacted at another time.
        for number in 0..<30 { try replica.append("longer \(number) than the others", epoch: 3) }
        let healthy = try records(from: .zero, in: log).detached
        let file = try PosixFileSystem().open(
            "\(scene.partitionPath)/\(Self.first)", .readWrite)
        try file.write(Bytes([0xff]), at: 70)
        let damaged = try scene.content(Self.first)
        let place = try #require(try firstDamage(in: log))
        #expect(place.offset == .zero && place.position == 0)
        for bytes in [
            try records(from: .zero, in: replica), damaged, .empty, healthy.slice(0..<40),
        ] {
            #expect(try log.repair(place, with: bytes) == .doesNotFit)
            #expect(try scene.content(Self.first) == damaged)
        }
        let size = try #require(try RecordBatches(healthy).first).bytes.count
        #expect(try log.repair(place, with: healthy) == .repaired(byteCount: size))
    }

    @Test("the segment that is appended to is read when it is asked for, up to its end")
    func activeSegment() throws {
        let scene = try scene()
        let (directory, log) = try scene.create()
        try log.append("a")
        try log.append("b")
        #expect(try log.check(from: .zero, byteCount: 100, isClosedOnly: true) == .end)
        let size = try log.sizeInBytes
        #expect(
            try log.check(from: .zero, byteCount: 1 << 20, isClosedOnly: false)
                == .sound(upTo: Offset(2), byteCount: size))
        let healthy = try records(from: Offset(1), in: log).detached
        let file = try PosixFileSystem().open(
            "\(scene.partitionPath)/\(Self.first)", .readWrite)
        try file.write(Bytes([0xff]), at: size - 1)
        let found = try log.check(from: .zero, byteCount: 1 << 20, isClosedOnly: false)
        guard case .damaged(let place) = found else {
            Issue.record("\(found)")
            return
        }
        #expect(place.offset == Offset(1) && place.next == Offset(2))
        #expect(try log.repair(place, with: healthy) == .repaired(byteCount: healthy.count))
        #expect(try log.records().count == 2)
        try directory.close()
    }
}

extension RecordBatches {
    fileprivate var first: RecordBatch? {
        get throws {
            var batches = self
            return try batches.next()
        }
    }
}
