package import ApusPrimitives

/// Stands in for the page cache of a `FaultyFileSystem`, and keeps what it was asked to do.
package final class RecordedPageCache: Sendable {
    package struct Call: Sendable, Equatable {
        package let path: String
        package let range: Range<Int>
    }

    package struct State: Sendable {
        package var written: [Call] = []
        package var dropped: [Call] = []
        /// The error number with which each write-back fails.
        package var failure: CInt?
        /// In each file, the pages from this position on are cached.
        package var cachedFrom = 0
        package var roomForOldPages = Int.max
    }

    package let state = Guarded(State())

    package init() {}

    package var written: [Call] { state.withLock { $0.written } }
    package var dropped: [Call] { state.withLock { $0.dropped } }

    func writeBack(_ range: Range<Int>, of path: String) throws(FileError) {
        if range.isEmpty { return }
        if let code = state.withLock({ $0.failure }) {
            throw FileError(operation: "write back", path: path, code: code)
        }
        state.withLock { $0.written.append(Call(path: path, range: range)) }
    }

    func drop(_ range: Range<Int>, of path: String) {
        if !range.isEmpty { state.withLock { $0.dropped.append(Call(path: path, range: range)) } }
    }
}
