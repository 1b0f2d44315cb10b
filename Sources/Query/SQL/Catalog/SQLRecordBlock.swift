internal import ApusPrimitives

/// Records that were read together. A query looks at them where they are, and builds only those that it must.
package protocol SQLRecordBlock: Sendable {
    var count: Int { get }
    /// About how much memory it keeps.
    var byteCount: Int { get }

    /// Appends the places of these records. Their memory stays valid as long as the block lives.
    func locate(_ range: Range<Int>, into places: inout [SQLRecordPlace])

    func record(at index: Int) -> SQLRecord
}

/// Where the parts of a record are. It keeps no memory alive: its block does.
@usableFromInline package struct SQLRecordPlace: Sendable {
    /// The address and the length of a key or a value.
    @usableFromInline package struct Part: Sendable {
        @usableFromInline package let address: UInt
        /// -1 for null.
        @usableFromInline package let count: Int

        @inlinable package init(_ memory: UnsafeRawBufferPointer?) {
            address = UInt(bitPattern: unsafe memory?.baseAddress)
            count = unsafe memory?.count ?? -1
        }

        var isNull: Bool { count < 0 }

        /// Whether it begins as the id of a schema does. Call it only while the record's block lives.
        var mayNameSchema: Bool { unsafe memory?.first ?? .max <= 1 }

        /// It is valid only while the record's block lives.
        package var memory: UnsafeRawBufferPointer? {
            isNull
                ? nil
                : unsafe UnsafeRawBufferPointer(
                    start: UnsafeRawPointer(bitPattern: address), count: count)
        }
    }

    @usableFromInline package let partition: Int32
    /// Whether its bytes alone do not say what it means, as with a header that names a schema.
    @usableFromInline package let needsDecoding: Bool
    @usableFromInline package let offset: Int64
    @usableFromInline package let timestamp: Int64
    @usableFromInline package let key: Part
    @usableFromInline package let value: Part

    @inlinable package init(
        partition: Int, offset: Int64, timestamp: Int64, key: Part, value: Part, needsDecoding: Bool
    ) {
        self.partition = Int32(truncatingIfNeeded: partition)
        self.offset = offset
        self.timestamp = timestamp
        self.key = key
        self.value = value
        self.needsDecoding = needsDecoding
    }

    var origin: RecordOrigin {
        RecordOrigin(partition: Int(partition), offset: offset, timestamp: timestamp)
    }
}

extension [SQLRecord]: SQLRecordBlock {
    package var byteCount: Int { reduce(0) { $0 + ($1.key?.count ?? 0) + ($1.value?.count ?? 0) } }

    package func locate(_ range: Range<Int>, into places: inout [SQLRecordPlace]) {
        func part(_ bytes: Bytes?) -> SQLRecordPlace.Part {
            // The memory of `Bytes` never moves, and the array keeps it.
            unsafe bytes?.withUnsafeBytes { unsafe SQLRecordPlace.Part($0) }
                ?? SQLRecordPlace.Part(nil)
        }
        for record in self[range] {
            places.append(
                SQLRecordPlace(
                    partition: record.partition, offset: record.offset, timestamp: record.timestamp,
                    key: part(record.key), value: part(record.value),
                    needsDecoding: record.isTyped || record.problem != nil
                        || record.decodedKey != nil
                        || record.schemaHeader(isKey: true) != nil
                        || record.schemaHeader(isKey: false) != nil))
        }
    }

    package func record(at index: Int) -> SQLRecord { self[index] }
}
