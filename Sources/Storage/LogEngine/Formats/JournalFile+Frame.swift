package import ApusPrimitives
internal import ApusRecordFormat

extension JournalFile {
    /// What begins like a frame of the journal's generation. It may be torn or damaged.
    struct Frame {
        /// The bytes that the checksum covers, as far as the file has them: the length and the entries.
        private let checked: Bytes
        private let checksum: UInt32

        init?(at start: Int, in bytes: Bytes, generation: UInt64?) {
            guard bytes.load(at: start, as: UInt64.self) == generation else { return nil }
            let end = start + frameOverhead + Int(bytes.load(at: start + 12, as: UInt32.self))
            checked = bytes.slice(start + 12..<min(end, bytes.count))
            checksum = bytes.load(at: start + 8, as: UInt32.self)
        }

        var size: Int { 12 + checked.count }

        /// nil unless the frame is valid.
        var entries: [(id: SegmentID, run: Run)]? {
            guard CRC32C.checksum(checked) == checksum else { return nil }
            let (entries, isAll) = parse()
            return isAll ? entries : nil
        }

        /// The sound entries of a frame that was on disk and is damaged.
        ///
        /// Only the frame's checksum covers the file and the position of an entry. So there are none unless a
        /// damaged batch explains why that checksum is wrong.
        var salvaged: [(id: SegmentID, run: Run)] {
            let all = parse().entries
            let sound = all.filter { JournalFile.areSoundBatches($0.run.bytes) }
            return sound.count < all.count ? sound : []
        }

        /// Stops at the first entry that is malformed.
        private func parse() -> (entries: [(id: SegmentID, run: Run)], isAll: Bool) {
            var reader = ByteReader(checked.slice(4..<checked.count))
            var entries: [(id: SegmentID, run: Run)] = []
            while reader.remaining > 0 {
                guard let topic = try? reader.readString(compact: false),
                    PartitionDirectoryName.isTopicName(topic),
                    let index = try? reader.readInt32(), index >= 0,
                    let base = try? reader.readInt64(), base >= 0,
                    let position = try? reader.readInt32(), position >= 0,
                    let batches = try? reader.readBytes(compact: false)
                else { return (entries, false) }
                let partition = TopicPartition(topic: topic, partition: PartitionIndex(index))
                entries.append(
                    (
                        SegmentID(partition: partition, baseOffset: Offset(base)),
                        Run(position: Int(position), bytes: batches)
                    ))
            }
            return (entries, true)
        }
    }

    /// Whether the bytes are whole batches with the right checksums.
    package static func areSoundBatches(_ bytes: Bytes) -> Bool {
        var batches = RecordBatches(bytes)
        do throws(BatchError) {
            while let batch = try batches.next() { try batch.validate(from: .log) }
        } catch {
            return false
        }
        return batches.position == bytes.count
    }
}
