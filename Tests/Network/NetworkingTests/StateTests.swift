internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization
internal import Testing

@Suite("The parts that make no system call")
struct StateTests {
    private static let contents = [[], [7], pattern(5), pattern(300)]
    private static let stream = contents.flatMap { framed($0) }

    /// Feeds the stream in the given pieces and returns the frames that come out.
    private func assemble(_ pieces: [[UInt8]], limit: Int = 1000) -> [[UInt8]] {
        var assembler = FrameAssembler()
        var frames: [[UInt8]] = []
        for piece in pieces {
            let chunk = Bytes(piece)
            var cursor = 0
            reading: while true {
                switch assembler.next(from: chunk, at: &cursor, limit: limit) {
                case .frame(let frame): frames.append(frame.array)
                case .needsMemory: assembler.reserve()
                case .needsMore: break reading
                case .violation(let what):
                    Issue.record("\(what)")
                    return frames
                }
            }
        }
        #expect(assembler.isBetweenFrames)
        return frames
    }

    @Test("frames come out whole wherever the stream is cut in two")
    func everyCut() {
        for cut in 0...Self.stream.count {
            let pieces = [Array(Self.stream[..<cut]), Array(Self.stream[cut...])]
            #expect(assemble(pieces) == Self.contents, "cut at \(cut)")
        }
    }

    @Test("frames come out whole from pieces of every size", arguments: 1...40)
    func everyPieceSize(size: Int) {
        let starts = stride(from: 0, to: Self.stream.count, by: size)
        let pieces = starts.map { Array(Self.stream[$0..<min($0 + size, Self.stream.count)]) }
        #expect(assemble(pieces) == Self.contents)
    }

    @Test("a frame that is cut off is received into memory of exactly its size")
    func ownMemory() throws {
        var assembler = FrameAssembler()
        var cursor = 0
        let head = Bytes(Array(framed(pattern(300))[..<10]))
        guard case .needsMemory(300) = assembler.next(from: head, at: &cursor, limit: 1000) else {
            Issue.record("no memory was asked for")
            return
        }
        unsafe #expect(assembler.freeMemory == nil)
        assembler.reserve()
        _ = assembler.next(from: head, at: &cursor, limit: 1000)
        let room = unsafe try #require(assembler.freeMemory)
        #expect(room.count == 294)
        unsafe room.copyBytes(from: pattern(300)[6...])
        #expect(assembler.received(294)?.array == pattern(300))
    }

    @Test("a long frame limits the read-ahead for three more frames, and no longer")
    func recentLength() {
        var assembler = FrameAssembler()
        let lengths = [40_000, 10, 20, 30, 5].map { length in
            var cursor = 0
            _ = assembler.next(from: Bytes(framed(pattern(length))), at: &cursor, limit: .max)
            return assembler.recentLength
        }
        #expect(lengths == [40_000, 40_000, 40_000, 30, 30])
    }

    @Test("a long frame takes memory as it comes, and comes out whole")
    func growingMemory() throws {
        let block = Bytes(pattern(64 << 10))
        let count = 160
        var assembler = FrameAssembler()
        var cursor = 0
        let head = Bytes(bigEndian(Int32(block.count * count)))
        guard case .needsMemory = assembler.next(from: head, at: &cursor, limit: .max) else {
            Issue.record("no memory was asked for")
            return
        }
        assembler.reserve()
        let first = unsafe try #require(assembler.freeMemory)
        #expect(first.count <= 1 << 20)
        // The stream of blocks comes by turns into the frame's own memory and in chunks.
        var frame: Bytes?
        var sum: UInt32 = 0
        var received = 0
        while frame == nil, received < count * block.count {
            let start = received % block.count
            let room = unsafe try #require(assembler.freeMemory)
            #expect(room.count <= max(1 << 20, 8 * received))
            if start == 0 {
                let part = block.slice(0..<min(block.count / 2 + 1, room.count))
                unsafe part.withUnsafeBytes { unsafe room.copyMemory(from: $0) }
                received += part.count
                frame = assembler.received(part.count)
            } else {
                let rest = block.slice(start..<block.count)
                var cursor = 0
                let step = assembler.next(from: rest, at: &cursor, limit: .max)
                #expect(cursor == rest.count)
                received += rest.count
                if case .frame(let whole) = step { frame = whole }
            }
        }
        for _ in 0..<count { sum = CRC32C.checksum(block, continuing: sum) }
        let whole = try #require(frame)
        #expect(whole.count == block.count * count)
        #expect(CRC32C.checksum(whole) == sum)
        #expect(assembler.isBetweenFrames)
    }

    @Test("without framing each chunk is handed on as it is, and an end is right anywhere")
    func unframed() {
        var assembler = FrameAssembler(.none)
        for chunk in [pattern(1), pattern(300), bigEndian(-1)] {
            var cursor = 0
            guard case .frame(let frame) = assembler.next(from: Bytes(chunk), at: &cursor, limit: 2)
            else {
                Issue.record("a chunk was held back")
                return
            }
            #expect(frame.array == chunk && cursor == chunk.count && assembler.isBetweenFrames)
            guard case .needsMore = assembler.next(from: Bytes(chunk), at: &cursor, limit: 2) else {
                Issue.record("more came than was put in")
                return
            }
        }
    }

    @Test("a length is checked before memory is asked for", arguments: [-1, -5, 1001, Int32.max])
    func badLength(length: Int32) {
        var assembler = FrameAssembler()
        var cursor = 0
        let step = assembler.next(from: Bytes(bigEndian(length)), at: &cursor, limit: 1000)
        guard case .violation(let what) = step else {
            Issue.record("accepted")
            return
        }
        #expect(what.contains("\(length)"))
        #expect(assembler.reservedBytes == 0)
    }

    @Test(
        "timers come by deadline, those of one deadline in the order of scheduling, cancelled ones not"
    )
    func timers() {
        var heap = TimerHeap()
        let ran = Mutex<[Int]>([])
        var tokens: [TimerToken] = []
        for number in 0..<1000 {
            let deadline = MonotonicTime(nanoseconds: Int64(number * 7919 % 100))
            tokens.append(heap.schedule(at: deadline) { ran.withLock { $0.append(number) } })
        }
        for number in stride(from: 0, to: 1000, by: 3) { heap.cancel(tokens[number]) }
        while let job = heap.popDue(at: MonotonicTime(nanoseconds: 49)) { job() }
        let expected = (0..<1000).filter { $0 % 3 != 0 && $0 * 7919 % 100 <= 49 }
            .sorted { ($0 * 7919 % 100, $0) < ($1 * 7919 % 100, $1) }
        #expect(ran.withLock { $0 } == expected)
        for token in tokens { heap.cancel(token) }
        #expect(heap.nextDeadline() == nil)
        #expect(heap.count == 0)
    }

    @Test("replies leave in the order of their requests, whatever the order of their completion")
    func replyOrder() {
        var generator = SplitMix(state: 42)
        for _ in 0..<200 {
            var queue = ReplyQueue()
            var output = WriteQueue()
            let slots = (0..<20).map { _ in queue.reserve() }
            var done = Set<Int>()
            for number in (0..<20).shuffled(using: &generator) {
                queue.complete(slots[number], with: [.bytes(Bytes([UInt8(number)]))], into: &output)
                done.insert(number)
                let inTurn = (0..<20).prefix { done.contains($0) }.count
                #expect(output.count == inTurn)
                #expect(queue.heldBytes == (done.count - inTurn) * (1 + ReplyQueue.placeBytes))
                #expect(queue.outstanding == 20 - inTurn)
            }
        }
    }

    @Test("all who wait for the end of a request's connection hear of it, and it counts once")
    func endings() {
        final class Heard: Sendable { let numbers = Mutex<[Int]>([]) }
        let heard = Heard()
        var (queue, output) = (ReplyQueue(), WriteQueue())
        let slot = queue.reserve(requestBytes: 10)
        for (number, wait) in [ReplyWait.keeping(bytes: 500), .longPoll, .keeping(bytes: 20)]
            .enumerated()
        {
            queue.setEnding(of: slot, wait) { heard.numbers.withLock { $0.append(number) } }
        }
        for ending in queue.endings { ending() }
        #expect(heard.numbers.withLock { $0 } == [0, 1, 2])
        #expect(queue.unansweredBytes == 500)
        queue.complete(slot, with: [Payload](), into: &output)
        #expect(queue.unansweredBytes == 0 && queue.endings.isEmpty)
    }

    @Test("empty requests and empty replies are bounded too", arguments: [false, true])
    func fixedCost(areAnswered: Bool) {
        var (queue, output, limits) = (ReplyQueue(), WriteQueue(), ConnectionOptions())
        limits.unsentBytes = 1000 * ReplyQueue.placeBytes
        limits.unansweredBytes = limits.unsentBytes
        let first = queue.reserve()
        for _ in 0..<1000 {
            #expect(!queue.hasReached(limits, with: output))
            let slot = queue.reserve()
            queue.setEnding(of: slot, .shortReply(keeping: 0)) {}
            if areAnswered { queue.complete(slot, with: [Payload](), into: &output) }
        }
        #expect(queue.hasReached(limits, with: output))
        queue.complete(first, with: [Payload](), into: &output)
        #expect(queue.isRelieved(of: limits, with: output) == areAnswered)
    }

    @Test("a key of an emptied slot finds nothing, also when the slot is used again")
    func staleKeys() {
        var table = SlotTable<String>()
        let first = table.insert("first")
        table.remove(first)
        let second = table.insert("second")
        #expect(table[first] == nil)
        #expect(table.remove(first) == nil)
        #expect(table[second] == "second")
    }
}

struct SplitMix: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state &+= 0x9e37_79b9_7f4a_7c15
        var mixed = (state ^ state >> 30) &* 0xbf58_476d_1ce4_e5b9
        mixed = (mixed ^ mixed >> 27) &* 0x94d0_49bb_1331_11eb
        return mixed ^ mixed >> 31
    }
}
