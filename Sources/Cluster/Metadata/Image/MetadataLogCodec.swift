package import ApusPrimitives
package import ApusWireProtocol

/// Metadata records to and from the values of the records in `__cluster_metadata`.
///
/// A value is framed: frame version 1, api key of the record, version of the record (each an
/// unsigned varint), body. Keys are null. Batches and files are others' business.
package enum MetadataLogCodec {
    /// The longest string of a record, in bytes: Kafka's nodes cannot read a longer one.
    package static let stringLimit = Int(Int16.max)
    /// The largest batch of the metadata log, in bytes: Kafka's nodes take no larger one.
    package static let batchLimit = 8 << 20
    /// A batch's header, and more than what a record needs beside its value.
    private static let (headerSize, recordOverhead) = (61, 32)

    /// Records that fit one batch, and their values.
    package struct Batch: Sendable {
        package let records: [MetadataRecord]
        package let values: [Bytes]
        /// No less than the batch's bytes in the log.
        package let size: Int
    }

    /// Divides `records` into as few batches as hold them, in order. One that is larger than
    /// `batchLimit` holds a single record, which no batch can take.
    package static func batches(
        of records: [MetadataRecord], at version: MetadataVersion
    ) -> [Batch] {
        var batches: [Batch] = []
        var (start, values, size) = (0, [Bytes](), headerSize)
        for (index, value) in encode(records, at: version).enumerated() {
            let added = value.count + recordOverhead
            if size + added > batchLimit, !values.isEmpty {
                batches.append(
                    Batch(records: Array(records[start..<index]), values: values, size: size))
                (start, values, size) = (index, [], headerSize)
            }
            values.append(value)
            size += added
        }
        if !values.isEmpty {
            batches.append(Batch(records: Array(records[start...]), values: values, size: size))
        }
        return batches
    }

    /// The values for `records`, each in the version that nodes at `version` write.
    package static func encode(
        _ records: [MetadataRecord], at version: MetadataVersion
    ) -> [Bytes] {
        records.map { $0.encoded(version: version.version(of: $0)) }
    }

    /// The record in `value`, which lies at `offset`.
    package static func decode(
        _ value: Bytes?, at offset: Offset
    ) throws(MetadataDecodeError) -> MetadataRecord {
        guard let value else {
            throw MetadataDecodeError(
                offset: offset, problem: DecodeError(.unexpectedNull, at: 0))
        }
        do throws(DecodeError) {
            return try MetadataRecord.decode(value).record
        } catch {
            throw MetadataDecodeError(offset: offset, problem: error)
        }
    }
}

/// A record in the metadata log that cannot be read.
package struct MetadataDecodeError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Where in the log the record lies.
    package let offset: Offset
    package let problem: DecodeError

    package var description: String { "metadata record at offset \(offset): \(problem)" }
}
