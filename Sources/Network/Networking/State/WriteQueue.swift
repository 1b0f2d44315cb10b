package import ApusPrimitives

/// What waits to be sent on a connection, in order. Holds no memory of its own when empty and few
/// items otherwise.
package struct WriteQueue {
    /// What the front of the queue is.
    enum Front {
        /// `vectors` of the caller's array are filled; a file follows when `more`.
        case memory(vectors: Int, more: Bool)
        case file(FileRegion)
    }

    private var items = Queue<Payload>()
    /// Bytes of the first item that are sent.
    private var sentOfFirst = 0
    /// Bytes that wait.
    package private(set) var count = 0
    /// Those of them that lie in memory. A piece counts until all of it is sent.
    private var bytesInMemory = 0

    /// What a piece costs beside its bytes.
    private static let overhead = 256
    /// Up to this size, a piece of a file costs less to copy than to send in a packet of its own.
    static let copiedPiece = 32 << 10

    package init() {}

    package var isEmpty: Bool { count == 0 }

    /// What waits, in bytes, with what its pieces cost; those of files count as if they were in memory.
    package var size: Int { count + items.count * Self.overhead }

    /// About the bytes that wait in files.
    var bytesInFiles: Int { count - bytesInMemory }

    /// About the memory that it takes, in bytes.
    var memory: Int { bytesInMemory + items.count * Self.overhead }

    package mutating func append(_ payloads: [Payload]) {
        for payload in payloads { append(payload) }
    }

    mutating func append(_ payload: Payload) {
        if payload.count == 0 { return }
        count += payload.count
        bytesInMemory += payload.bytesInMemory
        items.append(payload)
    }

    /// Describes as much of the front as one system call takes; nil when the queue is empty.
    ///
    /// The addresses put into `vectors` stay valid until the queue or `scratch` is changed.
    ///
    /// - Parameter scratch: small pieces of files are read into it, and go with their neighbours.
    ///   The queue keeps nothing there: what is not sent is read again.
    func front(
        into vectors: UnsafeMutableBufferPointer<WriteVector>,
        copyingTo scratch: UnsafeMutableRawBufferPointer?
    ) -> Front? {
        if items.isEmpty { return nil }
        var (filled, copied) = (0, 0)
        for index in 0..<items.count {
            let skip = index == 0 ? sentOfFirst : 0
            switch items[index] {
            case .file(let region):
                let rest = FileRegion(
                    file: region.file, position: region.position + skip, count: region.count - skip)
                guard rest.count <= Self.copiedPiece, filled < vectors.count,
                    let copy = unsafe rest.copy(to: scratch, at: copied)
                else { return filled > 0 ? .memory(vectors: filled, more: true) : .file(rest) }
                unsafe vectors[filled] = unsafe WriteVector(copy, skipping: 0)
                (filled, copied) = (filled + 1, copied + rest.count)
            case .bytes(let bytes):
                if filled == vectors.count { return .memory(vectors: filled, more: false) }
                unsafe vectors[filled] = unsafe bytes.withUnsafeBytes { memory in
                    // Valid beyond this closure: the item holds the storage.
                    unsafe WriteVector(memory, skipping: skip)
                }
                filled += 1
            }
        }
        return .memory(vectors: filled, more: false)
    }

    /// Takes `sent` bytes off the front.
    package mutating func consume(_ sent: Int) {
        precondition(sent <= count, "more sent than was queued")
        count -= sent
        sentOfFirst += sent
        while let first = items.first, sentOfFirst >= first.count {
            sentOfFirst -= first.count
            bytesInMemory -= first.bytesInMemory
            items.popFirst()
        }
    }

    /// Replaces the first `chunk.count` bytes of the file at the front by the bytes themselves: for
    /// files that have no descriptor.
    mutating func replaceFront(with chunk: Bytes) {
        guard case .file(let region)? = items.first else { return }
        let start = region.position + sentOfFirst + chunk.count
        let rest = region.position + region.count - start
        precondition(rest >= 0, "a chunk longer than the file's piece")
        sentOfFirst = 0
        items.popFirst()
        if rest > 0 {
            items.prepend(.file(FileRegion(file: region.file, position: start, count: rest)))
        }
        items.prepend(.bytes(chunk))
        bytesInMemory += chunk.count
    }

    /// Takes up to `limit` bytes off the front, for a network without descriptors: pieces of files
    /// are read now. Empty when nothing waits.
    package mutating func take(upTo limit: Int) throws(FileError) -> Bytes {
        var writer = ByteWriter(capacity: min(count, limit))
        while let first = items.first, writer.count < limit {
            let room = limit - writer.count
            let part: Bytes
            switch first {
            case .bytes(let bytes):
                part = bytes.slice(sentOfFirst..<min(bytes.count, sentOfFirst + room))
            case .file(let region):
                part = try region.file.read(
                    count: min(region.count - sentOfFirst, room),
                    at: region.position + sentOfFirst)
            }
            writer.write(raw: part)
            consume(part.count)
        }
        return writer.finish()
    }

    package mutating func removeAll() {
        items.removeAll()
        (sentOfFirst, count, bytesInMemory) = (0, 0, 0)
    }
}

extension FileRegion {
    /// nil without room, and if the file does not give all of it. Sending it as a file reports that.
    fileprivate func copy(
        to memory: UnsafeMutableRawBufferPointer?, at start: Int
    ) -> UnsafeRawBufferPointer? {
        // Safe: the part lies within the caller's memory.
        guard let memory = unsafe memory, start + count <= memory.count else { return nil }
        let part = unsafe UnsafeMutableRawBufferPointer(rebasing: memory[start..<start + count])
        guard unsafe (try? file.read(into: part, at: position)) == count else { return nil }
        return UnsafeRawBufferPointer(part)
    }
}

extension Payload {
    fileprivate var bytesInMemory: Int {
        switch self {
        case .bytes(let bytes): bytes.count
        case .file: 0
        }
    }
}
