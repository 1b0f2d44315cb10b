import ApusArchive
import ApusLogEngine
import ApusObjectStorage
import ApusPrimitives
import ApusRecordFormat
import ApusTestDoubles
import Testing

@Suite("Reading an archive")
struct ReadTests {
    @Test(
        "readers share one request, the next range is loaded ahead, and the cache keeps its bound")
    func sharing() throws {
        let sizes = ArchiveSizes(pieceBytes: 8000, rangeBytes: 1024)
        let leader = try Leader(sizes: sizes, cacheBytes: 12_000)
        let objects = leader.scene.objects
        try leader.append(150)
        try leader.upload()
        _ = objects.takeCalls()
        let (read, results) = (ArchiveRead(from: .zero, maxBytes: 1000), Locked(0))
        #expect(leader.reader.cached(read, in: leader.archive) == nil)
        objects.hold()
        for _ in 0..<5 {
            leader.reader.read(read, in: leader.archive) { result in
                if case .success = result { results.withLock { $0 += 1 } }
            }
        }
        objects.release()
        // The manifest, the index and two ranges.
        #expect(results.withLock { $0 } == 5 && objects.takeCalls().count == 4)
        #expect(
            leader.reader.cached(ArchiveRead(from: Offset(7), maxBytes: 1), in: leader.archive)
                != nil)

        #expect(try leader.offsets() == Array(0..<150))
        let ranges = objects.takeCalls().filter { $0.contains("1024..<2048") }
        #expect(Set(ranges).count == ranges.count && leader.reader.counts.cachedBytes <= 6000)
    }

    @Test(
        "a reader that waits gets two ranges ahead, unless others are loading too",
        arguments: [(readers: 1, ranges: 3), (readers: 2, ranges: 5)])
    func readAhead(readers: Int, ranges: Int) throws {
        let sizes = ArchiveSizes(pieceBytes: 1 << 20, rangeBytes: 1024)
        let leader = try Leader(sizes: sizes, cacheBytes: 100_000)
        try leader.append(300)
        try leader.upload()
        func read(from offset: Int64) {
            let read = ArchiveRead(from: Offset(offset), maxBytes: 1)
            leader.reader.read(read, in: leader.archive) { _ in }
        }
        // Loads the manifest and the index.
        read(from: 299)
        _ = leader.scene.objects.takeCalls()
        leader.scene.objects.hold()
        for reader in 0..<readers { read(from: Int64(reader) * 150) }
        #expect(leader.scene.objects.takeCalls().count == ranges)
        leader.scene.objects.release()
    }

    @Test("a read keeps to its limits, and an offset below the start is out of range")
    func limits() throws {
        let leader = try Leader(sizes: ArchiveSizes())
        try leader.append(10)
        try leader.upload()
        let size = try leader.log.sizeInBytes / 10
        let cases: [(bytes: Int, upTo: Int64, minOne: Bool, end: Int64)] = [
            (1, 9, true, 3), (1, 9, false, 2), (3 * size - 1, 9, false, 4), (.max, 6, true, 6),
            (.max, 2, true, 2), (.max, 99, true, 10), (.min, 9, true, 3),
        ]
        for (bytes, upTo, minOne, end) in cases {
            var read = ArchiveRead(from: Offset(2), maxBytes: bytes)
            (read.upTo, read.minOneBatch) = (Offset(upTo), minOne)
            let slice = try finished { leader.reader.read(read, in: leader.archive, then: $0) }
            #expect(slice.end == Offset(end) && slice.records.count == Int(end - 2) * size)
        }
        leader.head.start = Offset(3)
        #expect(failure { _ = try leader.read(from: 2) }.contains("outside the log"))
    }

    @Test("a flipped bit or a missing object is an error, and is not remembered")
    func damage() throws {
        let leader = try Leader(cacheBytes: 0)
        try leader.append(9)
        try leader.upload()
        let files = leader.scene.world.files
        for key in try leader.scene.objects.keys() {
            let path = "/bucket/" + key
            // A piece ends with sections that this read does not need.
            let size =
                try #require(try files.attributes(path)).size - (key.hasSuffix("piece") ? 34 : 0)
            for position in [7, size / 2, size - 1] {
                try leader.scene.flip(path, at: position)
                #expect(failure { _ = try leader.offsets() }.contains("\(key) is damaged"))
                try leader.scene.flip(path, at: position)
            }
            try files.rename(path, to: "/aside")
            #expect(failure { _ = try leader.offsets() }.contains("has no object"))
            try files.rename("/aside", to: path)
        }
        #expect(try leader.offsets() == Array(0..<9))
    }

    @Test("lookups by time skip deleted records, whatever the order of the timestamps")
    func times() throws {
        let leader = try Leader()
        let times: [Int64] = [50, 99, 10, 70, 20, 70, 30, 60, 80, 5, 80, 40, 15]
        for time in times { try leader.append(time: Timestamp(time)) }
        try leader.upload()
        for start in times.indices {
            leader.head.start = Offset(Int64(start))
            for time in [0, 35, 70, 71, 99, 100] as [Int64] {
                let found = try finished {
                    leader.reader.offset(
                        forTimestamp: Timestamp(time), in: leader.archive, then: $0)
                }
                #expect(
                    found.map { Int($0.offset.rawValue) }
                        == times[start...].firstIndex { $0 >= time })
            }
            let latest = try finished { leader.reader.maxTimestamp(in: leader.archive, then: $0) }
            let greatest = times[start...].max()
            #expect(
                latest.map { Int($0.offset.rawValue) }
                    == times[start...].firstIndex { $0 == greatest })
        }
    }

    @Test(
        "retention trims whole pieces from the front, and asks the store only when something is due"
    )
    func retention() throws {
        let leader = try Leader(cacheBytes: 0)
        for number in 0..<30 as Range<Int64> {
            try leader.append(time: Timestamp(number == 13 ? 99 : number))
        }
        try leader.upload()
        let piece = leader.head.size / 10
        func trim(_ age: Int64?, _ size: Int64?) throws -> ArchiveTrim? {
            try finished {
                leader.reader.trim(
                    of: leader.archive, oldestKept: age.map { Timestamp($0) }, sizeLimit: size,
                    then: $0)
            }
        }
        _ = leader.scene.objects.takeCalls()
        #expect(try trim(2, 10 * piece) == nil && leader.scene.objects.takeCalls() == [])
        let cases: [(age: Int64?, size: Int64?, start: Int64)] = [
            (3, nil, 3), (50, nil, 12), (100, nil, 30), (nil, 3 * piece, 21),
            (nil, 3 * piece + 1, 18),
            (nil, -5, 30), (22, 5 * piece, 21),
        ]
        for (age, size, start) in cases {
            let found = try trim(age, size)
            #expect(found?.start == Offset(start) && found?.size == (30 - start) / 3 * piece)
        }
        // DeleteRecords does not measure.
        leader.head = leader.head.trimming(ArchiveTrim(start: Offset(7)))
        leader.head = leader.head.trimming(try #require(try trim(nil, nil)))
        #expect(leader.head.size == 8 * piece && leader.head.oldest == Timestamp(8))
        #expect(try leader.head.start == Offset(7) && trim(nil, nil) == nil)
    }
}
