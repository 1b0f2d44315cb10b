internal import ApusPrimitives
internal import Testing

@testable import ApusNetworking

@Suite("Small pieces of files")
struct SmallPieceTests {
    private static let content = pattern(200_000)

    /// Sends a byte and a piece for each size, and a last byte, through a socket that takes `room` bytes a
    /// call. Checks what arrives, and returns the number of calls.
    private func calls(for sizes: [Int], room: Int = .max) throws -> Int {
        let file = try MemoryFileSystem(capacity: 1 << 20, clock: PosixClock())
            .open("/pieces", .replace)
        try file.write(Bytes(Self.content), at: 0)
        var queue = WriteQueue()
        var expected: [UInt8] = []
        for (start, size) in sizes.enumerated() {
            let region = FileRegion(file: file, position: start, count: size)
            queue.append([.bytes(Bytes([1] as [UInt8])), .file(region)])
            expected += [1] + Self.content[start..<start + size]
        }
        queue.append([.bytes(Bytes([2] as [UInt8]))])
        let vectors = UnsafeMutableBufferPointer<WriteVector>.allocate(capacity: 32)
        defer { unsafe vectors.deallocate() }
        let scratch = UnsafeMutableRawBufferPointer.allocate(byteCount: 128 << 10, alignment: 16)
        defer { unsafe scratch.deallocate() }
        var (arrived, calls): ([UInt8], Int) = ([], 0)
        while let front = unsafe queue.front(into: vectors, copyingTo: scratch) {
            var offered: [UInt8] = []
            switch front {
            case .memory(let count, _):
                for index in 0..<count { offered += unsafe Array(vectors[index].memory) }
            case .file(let region):
                offered = try file.read(count: region.count, at: region.position).array
            }
            arrived += offered.prefix(room)
            queue.consume(min(offered.count, room))
            calls += 1
        }
        #expect(arrived == expected + [2])
        return calls
    }

    @Test("leave in one system call with what surrounds them")
    func oneCall() throws {
        #expect(try calls(for: [170]) == 1)
        #expect(try calls(for: Array(repeating: 10_000, count: 10)) == 1)
    }

    @Test("take another call when memory or vectors are used up, and a large piece is not copied")
    func limits() throws {
        #expect(try calls(for: Array(repeating: WriteQueue.copiedPiece, count: 5)) == 2)
        #expect(try calls(for: Array(repeating: 10, count: 20)) == 2)
        #expect(try calls(for: [100, WriteQueue.copiedPiece + 1, 100]) == 3)
    }

    @Test("go on where a full socket stopped")
    func partial() throws {
        #expect(try calls(for: [1000, 1000, 1000], room: 700) == 5)
    }
}
