internal import ApusConnectData
internal import ApusEvents
internal import ApusObjectStorage
internal import ApusPrimitives

/// Temporary files for the records of open cuts that do not fit into memory. Callable from any task.
///
/// A file is written once. Its name is removed before that, so nobody can open it, and it goes with its last `Extent` or
/// with the process. It holds only what the log has too, so it is never synced.
///
/// Bound: a file has what memory had. Objects that are read back have 32 MiB together, unless one alone has more.
final class SpillFiles: Sendable {
    /// Bytes in one of the files.
    struct Extent: Sendable {
        fileprivate let file: Held
        let range: Range<Int>

        /// Later files have higher numbers.
        var fileNumber: Int { file.number }
    }

    fileprivate final class Held: Sendable {
        let file: any File
        let number: Int
        private let size: Int
        private let usage: Watched<Usage>

        init(_ file: any File, size: Int, _ usage: Watched<Usage>) {
            self.file = file
            self.size = size
            self.usage = usage
            number = usage.update { usage in
                usage.bytes += size
                usage.lastNumber += 1
                return usage.lastNumber
            }
        }

        deinit { usage.update { [size] in $0.bytes -= size } }
    }

    fileprivate struct Usage {
        var bytes = 0
        var lastNumber = 0
    }

    private static let mostLoadedBytes = 32 << 20
    /// A tenth of the disk is left to others, such as a broker, but no more than this.
    private static let mostReservedBytes = 4 << 30

    let directory: String
    private let runtime: EventRuntime
    private let usage = Watched(Usage())
    private let loadedBytes = Watched(0)

    init(_ host: ConnectHost) {
        directory = host.variables["TMPDIR"].flatMap { $0.isEmpty ? nil : $0 } ?? "/tmp"
        runtime = host.runtime
    }

    /// The size of all files that are still in use.
    var bytes: Int { usage.value.bytes }

    /// Writes one new file, and returns an extent for each part. Throws a `FileError`, also if the disk is nearly full.
    func write(_ parts: [ObjectData]) async throws -> [Extent] {
        let path = "\(directory)/apus-spill-\(UUID128.random(runtime.world.random))"
        let size = parts.reduce(0) { $0 + $1.count }
        let file = try await runtime.offloading { [directory, files = runtime.world.files] in
            let (total, free) = try files.capacity(directory)
            guard free - size >= min(total / 10, Self.mostReservedBytes) else {
                throw FileError(operation: "spill", path: directory, code: FileError.noSpace)
            }
            let file = try files.open(path, .create)
            // The name is ours: it has 122 random bits, and was created just now.
            try files.remove(path)
            try file.write(parts.flatMap(\.chunks).filter { !$0.isEmpty }, at: 0)
            return file
        }
        let held = Held(file, size: size, usage)
        var end = 0
        return parts.map { part in
            defer { end += part.count }
            return Extent(file: held, range: end..<end + part.count)
        }
    }

    /// Calls `body` with the bytes of the extents, followed by `rest`. It waits while other calls use the memory.
    func reading<Value>(
        _ extents: [Extent], followedBy rest: ObjectData, _ body: (ObjectData) async throws -> Value
    ) async throws -> Value {
        if extents.isEmpty { return try await body(rest) }
        let size = extents.reduce(rest.count) { $0 + $1.range.count }
        try await loadedBytes.wait { loaded -> Void? in
            guard loaded == 0 || loaded + size <= Self.mostLoadedBytes else { return nil }
            loaded += size
            return ()
        }
        defer { loadedBytes.update { $0 -= size } }
        let chunks: [Bytes]
        do {
            chunks = try await runtime.offloading {
                try extents.map {
                    try $0.file.file.read(count: $0.range.count, at: $0.range.lowerBound)
                }
            }
        } catch let error as FileError {
            // The next attempt reads the records from the log again.
            throw ConnectError(.outage, "cannot read spilled records back: \(error)")
        }
        return try await body(ObjectData(chunks: chunks + rest.chunks))
    }
}
