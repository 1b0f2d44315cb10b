import ApusPrimitives
import ApusTestDoubles
import Testing

@testable import ApusLogEngine

@Suite("The pages of old data") struct OldPagesTests {
    enum Reader: CaseIterable { case fetch, backgroundCheck, store }

    private let test: PageCacheScene

    /// A log of 100 batches, of which the last 20 are cached. There is room for 10 old ones.
    init() throws {
        test = try PageCacheScene { $0.indexIntervalBytes = 1 }
        try test.append(100)
        test.cache.state.withLock { ($0.cachedFrom, $0.roomForOldPages) = (80_000, 10_000) }
    }

    private func scan(_ offsets: Range<Int64>, as reader: Reader = .fetch) throws {
        for offset in stride(from: offsets.lowerBound, to: offsets.upperBound, by: 2) {
            let offset = Offset(offset)
            switch reader {
            case .fetch: #expect(try test.log.verify(from: offset, byteCount: 2000) == nil)
            case .backgroundCheck:
                _ = try test.log.check(from: offset, byteCount: 2000, isClosedOnly: false)
            case .store:
                let slice = try test.log.read(from: offset, maxBytes: 2000, withTrust: false)
                test.log.noteScan(of: try #require(slice.region))
            }
        }
    }

    @Test("a scan frees its own pages, and not the cached tail", arguments: Reader.allCases)
    func scan(by reader: Reader) throws {
        try scan(0..<10, as: reader)
        #expect(test.cache.dropped.isEmpty)
        try scan(10..<100, as: reader)
        let dropped = test.cache.dropped.map(\.range)
        #expect(dropped.first?.lowerBound == 0 && (70_000...80_000).contains(test.droppedEnd()))
        #expect(zip(dropped, dropped.dropFirst()).allSatisfy { $0.upperBound >= $1.lowerBound })
    }

    @Test("pages that the kernel has read ahead count as old too")
    func readAhead() throws {
        test.cache.state.withLock { $0.roomForOldPages = 0 }
        try scan(0..<2)
        test.cache.state.withLock { $0.cachedFrom = 0 }
        try scan(2..<20)
        #expect(test.droppedEnd() == 8000)
    }

    @Test("freed records are checked again before they are sent")
    func trust() throws {
        try scan(0..<20)
        let trusted = try [0, 18].map {
            try test.log.read(from: Offset($0), maxBytes: 2000).trust.byteCount
        }
        #expect(test.droppedEnd() > 0 && trusted == [0, 2000])
    }

    @Test("nothing is freed while the machine has memory to spare")
    func spare() throws {
        test.cache.state.withLock { $0.roomForOldPages = .max }
        try scan(0..<100)
        #expect(test.cache.dropped.isEmpty)
    }

    @Test("a range that may still be sent stays for 30 seconds")
    func slowReader() throws {
        try scan(0..<2)
        try scan(10..<40)
        #expect(
            !test.cache.dropped.isEmpty && !test.cache.dropped.contains { $0.range.contains(0) })
        test.scene.clock.advance(by: 30_000)
        try scan(40..<70)
        #expect(test.cache.dropped.contains { $0.range == 0..<2000 })
    }
}
