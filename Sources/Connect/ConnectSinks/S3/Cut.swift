internal import ApusObjectStorage
internal import ApusPrimitives

/// A range of one partition's offsets, with one object for each folder that its records go to.
///
/// Invariant: all objects of a cut are closed together, so no object straddles its end.
struct Cut: Sendable {
    /// With the records and the settings, it decides each byte and each name of a cut.
    struct Plan: Sendable, Equatable {
        /// The offset after the cut.
        var end: Int64
        /// The time that the wall clock gives to all its records.
        var clock: Int64
        var checksum: UInt32
    }

    struct Object: Sendable {
        private static let chunkBytes = 32 << 10

        /// Its key without the suffix.
        let stem: String
        private(set) var size = 0
        /// Its first bytes.
        private(set) var extents: [SpillFiles.Extent] = []
        private var chunks: [Bytes] = []
        private var tail: [UInt8] = []

        init(stem: String) { self.stem = stem }

        /// The bytes after those that are spilled.
        var inMemory: ObjectData { ObjectData(chunks: chunks + [Bytes(tail)]) }

        /// Full chunks have no spare capacity, so that counted bytes are close to the memory in use.
        mutating func append(_ bytes: Bytes, _ separator: [UInt8]) {
            tail += bytes.array
            tail += separator
            size += bytes.count + separator.count
            if tail.count >= Self.chunkBytes { chunks.append(Bytes(exchange(&tail, with: []))) }
        }

        fileprivate mutating func replaceMemory(with extent: SpillFiles.Extent) {
            if !extent.range.isEmpty { extents.append(extent) }
            chunks = []
            tail = []
        }

        func withData<Value>(from files: SpillFiles, _ body: (ObjectData) async throws -> Value)
            async throws -> Value
        {
            try await files.reading(extents, followedBy: inMemory, body)
        }
    }

    /// An object is uploaded in one piece, from memory.
    static let mostObjectBytes = 64 << 20
    /// What an object counts for beside its records.
    static let objectBytes = 1024
    private static let extentBytes = 48

    let clock: Int64
    /// When the schedule closes it.
    let deadline: Int64
    var end: Int64
    /// The time of its first record.
    var firstTime: Int64?
    private(set) var objects: [Object] = []
    private(set) var records = 0
    /// What it takes of memory.
    private(set) var bytes = 0
    /// The part of `bytes` that can be spilled.
    private(set) var spillableBytes = 0
    private(set) var largestObjectBytes = 0
    /// The number of the oldest file that it keeps in use.
    private(set) var oldestFile: Int?
    private var indices: [ExactString: Int] = [:]

    init(at offset: Int64, clock: Int64, deadline: Int64) {
        end = offset
        self.clock = clock
        self.deadline = deadline
    }

    func plan(suffix: String, _ files: SpillFiles) async throws -> Plan {
        var checksum: UInt32 = 0
        for object in objects {
            checksum = try await object.withData(from: files) { [checksum] data in
                ([Bytes(object.stem + suffix)] + data.chunks).reduce(checksum) {
                    CRC32C.checksum($1, continuing: $0)
                }
            }
        }
        return Plan(end: end, clock: clock, checksum: checksum)
    }

    /// Takes an extent for each of its objects, which has what that object has in memory.
    mutating func replaceMemory(with extents: inout ArraySlice<SpillFiles.Extent>) {
        bytes -= exchange(&spillableBytes, with: 0)
        for index in objects.indices {
            let extent = extents.removeFirst()
            objects[index].replaceMemory(with: extent)
            if extent.range.isEmpty { continue }
            bytes += Self.extentBytes
            oldestFile = oldestFile ?? extent.fileNumber
        }
    }

    /// - Parameter stem: is called if the folder has no object yet.
    mutating func append<Failure>(
        _ value: Bytes, _ separator: [UInt8], to folder: String, stem: () throws(Failure) -> String
    ) throws(Failure) {
        let index = indices[folder] ?? objects.count
        if index == objects.count {
            objects.append(Object(stem: try stem()))
            indices[folder] = index
            bytes += Self.objectBytes
        }
        objects[index].append(value, separator)
        records += 1
        bytes += value.count + separator.count
        spillableBytes += value.count + separator.count
        largestObjectBytes = max(largestObjectBytes, objects[index].size)
    }
}
