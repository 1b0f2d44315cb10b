package import ApusPrimitives
package import ApusRecordFormat
internal import ApusWireProtocol

/// Everything that the metadata log says up to an offset, in the place of the records themselves.
///
/// Its file holds ordinary batches with offsets from 0: the quorum's records, beginning with a header;
/// the image's records; a footer.
package struct MetadataSnapshot: Sendable {
    package let id: SnapshotID
    package let image: MetadataImage
    /// The quorum's own records: the header and, with `kraft.version` 1, that and the voters.
    package let controls: [ControlRecord]

    /// - Parameters:
    ///   - timestamp: of the last batch that went into it.
    ///   - quorum: what held at the end of that part of the log.
    package init(
        _ id: SnapshotID, of image: MetadataImage, lastAppended timestamp: Timestamp,
        quorum: (kraftVersion: Int16, voters: VoterSet)
    ) {
        self.id = id
        self.image = image
        let header = ControlRecord.snapshotHeader(lastContainedLogTimestamp: timestamp)
        controls =
            quorum.kraftVersion == 0
            ? [header]
            : [header, .kraftVersion(quorum.kraftVersion), .voters(quorum.voters.voters)]
    }

    fileprivate init(
        _ id: SnapshotID, image: MetadataImage, controls: [ControlRecord]
    ) {
        self.id = id
        self.image = image
        self.controls = controls
    }
}

// MARK: Writing

extension MetadataSnapshot {
    /// Bytes of records after which a batch ends.
    private static let batchBytes = 1 << 20

    /// Gives `write` the file's content, batch by batch.
    package func encode<Failure: Error>(
        _ write: (Bytes) throws(Failure) -> Void
    ) throws(Failure) {
        var end = Offset.zero
        func emit(_ builder: consuming RecordBatchBuilder) throws(Failure) {
            end = builder.nextOffset
            // Nothing is compressed, so nothing can fail.
            guard let batch = try? builder.build() else { return }
            try write(batch)
        }
        func emit(_ controls: [ControlRecord]) throws(Failure) {
            var builder = RecordBatchBuilder(
                baseOffset: end, leaderEpoch: id.epoch, isControl: true)
            for control in controls { builder.append(control, timestamp: timestamp) }
            try emit(builder)
        }
        func emit(_ values: [Bytes]) throws(Failure) {
            if values.isEmpty { return }
            var builder = RecordBatchBuilder(baseOffset: end, leaderEpoch: id.epoch)
            for value in values { builder.append(timestamp: timestamp, key: nil, value: value) }
            try emit(builder)
        }
        try emit(controls)
        var (values, size) = ([Bytes](), 0)
        let version = image.metadataVersion
        try image.forEachRecord { (record) throws(Failure) in
            let value = record.encoded(version: version.version(of: record))
            values.append(value)
            size += value.count
            if size < Self.batchBytes { return }
            try emit(values)
            (values, size) = ([], 0)
        }
        try emit(values)
        try emit([.snapshotFooter])
    }

    private var timestamp: Timestamp {
        guard case .snapshotHeader(let timestamp)? = controls.first else { return .none }
        return timestamp
    }
}

// MARK: Reading

/// Why a snapshot cannot be used.
package struct SnapshotError: Error, Sendable, CustomStringConvertible {
    package let description: String
    /// See `BatchError.isLibraryFailure`.
    package let isLibraryFailure: Bool

    package init(_ description: String) { self.init(description, isLibraryFailure: false) }

    /// - Parameter prefix: what comes before the description of `cause`.
    package init(_ prefix: String = "", cause: any Error) {
        self.init(
            "\(prefix)\(cause)",
            isLibraryFailure: (cause as? BatchError)?.isLibraryFailure == true
                || (cause as? SnapshotError)?.isLibraryFailure == true)
    }

    private init(_ description: String, isLibraryFailure: Bool) {
        self.description = description
        self.isLibraryFailure = isLibraryFailure
    }
}

/// Makes a snapshot of the batches in its file, one after another.
package struct SnapshotReader {
    /// What one batch may expand to. Apus does not compress these; Kafka may.
    private static let contentLimit = 64 << 20

    private let id: SnapshotID
    private var image: MetadataImage
    private var controls: [ControlRecord] = []
    private var isComplete = false

    package init(_ id: SnapshotID, clusterID: String) {
        self.id = id
        image = MetadataImage(clusterID: clusterID)
    }

    /// - Parameter batch: its checksum is proven.
    package mutating func read(_ batch: RecordBatch) throws(SnapshotError) {
        if isComplete { throw SnapshotError("a batch follows the footer") }
        do {
            if batch.header.attributes.isControl {
                for control in try batch.controlRecords() {
                    if case .snapshotFooter = control {
                        isComplete = true
                    } else {
                        controls.append(control)
                    }
                }
            }
            guard case .snapshotHeader? = controls.first else {
                throw SnapshotError("it does not begin with a header")
            }
            if batch.header.attributes.isControl { return }
            var records = try batch.records(decompressionLimit: Self.contentLimit)
            for record in try records.rest() {
                // In the file, not in the log.
                let offset = record.offset
                try image.apply(
                    MetadataLogCodec.decode(record.value, at: offset), at: offset, epoch: id.epoch)
            }
        } catch let error as SnapshotError {
            throw error
        } catch {
            throw SnapshotError(cause: error)
        }
    }

    /// The snapshot, once all batches were read.
    package consuming func finish() throws(SnapshotError) -> MetadataSnapshot {
        guard isComplete else { throw SnapshotError("its end is missing") }
        image.adopt(.init(offset: id.endOffset.advanced(by: -1), epoch: id.epoch))
        return MetadataSnapshot(id, image: image, controls: controls)
    }
}
