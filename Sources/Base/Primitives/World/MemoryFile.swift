internal import Synchronization

/// An open file of a `MemoryFileSystem`.
final class MemoryFile: File {
    /// The bytes that the files of one file system may hold together.
    final class Space: Sendable {
        let capacity: Int
        private let used = Mutex(0)

        init(capacity: Int) { self.capacity = capacity }

        var free: Int { used.withLock { capacity - $0 } }

        /// Takes `bytes`, or gives some back if it is negative. Returns false if they do not fit.
        func take(_ bytes: Int) -> Bool {
            used.withLock { used in
                guard bytes <= capacity - used else { return false }
                used += bytes
                return true
            }
        }
    }

    /// A file's content, which its name and its handles share.
    final class Node: Sendable {
        fileprivate let state: Mutex<(content: FileContent, modified: Timestamp)>
        fileprivate let space: Space
        fileprivate let clock: any Clock

        init(_ space: Space, _ clock: any Clock) {
            state = Mutex((FileContent(), clock.wall()))
            self.space = space
            self.clock = clock
        }

        deinit { _ = space.take(-state.withLock { $0.content.size }) }

        var attributes: FileAttributes {
            state.withLock {
                FileAttributes(kind: .file, size: $0.content.size, modified: $0.modified)
            }
        }

        func setModified(_ time: Timestamp) { state.withLock { $0.modified = time } }
    }

    let path: String
    private let node: Node

    init(path: String, _ node: Node) {
        self.path = path
        self.node = node
    }

    var descriptor: CInt? { nil }

    func size() -> Int { node.attributes.size }

    func read(into buffer: UnsafeMutableRawBufferPointer, at position: Int) -> Int {
        node.state.withLock { unsafe $0.content.read(into: buffer, at: position) }
    }

    func write(_ chunks: [Bytes], at position: Int) throws(FileError) {
        let end = chunks.reduce(position) { $0 + $1.count }
        try change("write \(end - position) bytes at \(position)") {
            max($0, end)
        } then: { content in
            var position = position
            for chunk in chunks {
                content.write(chunk, at: position)
                position += chunk.count
            }
        }
    }

    func truncate(to size: Int) throws(FileError) {
        try change("truncate to \(size)", newSize: { _ in size }, then: { _ in })
    }

    func synchronize() {}

    /// Resizes the file and runs `body`. Does neither if there is no space.
    private func change(
        _ operation: @autoclosure () -> String, newSize: (Int) -> Int,
        then body: (inout FileContent) -> Void
    ) throws(FileError) {
        let fits = node.state.withLock { state in
            let size = newSize(state.content.size)
            guard node.space.take(size - state.content.size) else { return false }
            state.content.resize(to: size)
            body(&state.content)
            state.modified = node.clock.wall()
            return true
        }
        guard fits else {
            throw FileError(operation: operation(), path: path, code: FileError.noSpace)
        }
    }
}
