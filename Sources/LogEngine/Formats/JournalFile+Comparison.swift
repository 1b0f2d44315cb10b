internal import ApusPrimitives
internal import ApusRecordFormat

extension JournalFile {
    /// The runs that fit their segments and are missing there, by the segment's path in the log directory.
    func lostRuns(in root: String, _ files: any FileSystem) throws(FileError) -> [String: [Run]] {
        var found: [String: [Run]] = [:]
        for (id, runs) in segments {
            // The segment's own reader gets the error.
            guard let file = try? files.open(root + "/" + id.path, .read) else { continue }
            var size = try file.size()
            for run in runs where run.compare(with: file, size: size) == .lost {
                found[id.path, default: []].append(run)
                size = max(size, run.end)
            }
        }
        return found
    }
}

extension JournalFile.Run {
    /// How a segment's file compares with a run of the journal.
    enum Comparison {
        case present
        /// A power cut has taken some of the bytes.
        case lost
        /// The file ends before the run starts, or has other batches there. No crash leaves that: somebody
        /// who does not know the journal has changed the file.
        case foreign
    }

    /// - Parameter size: where the file ends once the earlier runs are in it.
    func compare(with file: any File, size: Int) -> Comparison {
        guard position <= size else { return .foreign }
        // What cannot be read is written again.
        guard let found = try? file.read(atMost: bytes.count, at: position) else { return .lost }
        if found == bytes { return .present }
        // A write that did not reach the disk reads as zeros.
        let hasOtherBytes = (0..<found.count).contains { found[$0] != 0 && found[$0] != bytes[$0] }
        return hasOtherBytes && (try? overlapsOtherBatch(in: file)) == true ? .foreign : .lost
    }

    private func overlapsOtherBatch(in file: any File) throws(FileError) -> Bool {
        var scanner = BatchScanner(file: file, from: 0, to: try file.size())
        let buffer = ByteStorage(capacity: 65_536)
        while scanner.position < end, case .batch(let header) = try scanner.peek() {
            let start = scanner.position
            scanner.pass(header)
            if scanner.position <= position { continue }
            let own =
                start < position
                ? nil : try? RecordBatchHeader(reading: bytes, at: start - position)
            if own?.crc == header.crc { continue }
            if try BatchScanner.verify(header, in: file, at: start, buffer: buffer) == nil {
                return true
            }
        }
        return false
    }
}
