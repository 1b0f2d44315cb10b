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
        private var chunks: [Bytes] = []
        private var tail: [UInt8] = []

        init(stem: String) { self.stem = stem }

        var data: ObjectData { ObjectData(chunks: chunks + [Bytes(tail)]) }

        /// Full chunks have no spare capacity, so that counted bytes are close to the memory in use.
        mutating func append(_ bytes: Bytes, _ separator: [UInt8]) {
            tail += bytes.array
            tail += separator
            if tail.count >= Self.chunkBytes { chunks.append(Bytes(exchange(&tail, with: []))) }
        }
    }

    static let mostBytes = 16 << 20
    /// What an object counts for beside its records.
    static let objectBytes = 1024

    let clock: Int64
    /// When the schedule closes it.
    let deadline: Int64
    var end: Int64
    /// The time of its first record.
    var firstTime: Int64?
    private(set) var objects: [Object] = []
    private(set) var records = 0
    private(set) var bytes = 0
    private var indices: [ExactString: Int] = [:]

    init(at offset: Int64, clock: Int64, deadline: Int64) {
        end = offset
        self.clock = clock
        self.deadline = deadline
    }

    func plan(suffix: String) -> Plan {
        let checksum = objects.reduce(0 as UInt32) { sum, object in
            ([Bytes(object.stem + suffix)] + object.data.chunks).reduce(sum) {
                CRC32C.checksum($1, continuing: $0)
            }
        }
        return Plan(end: end, clock: clock, checksum: checksum)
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
    }
}
