package import ApusPrimitives
internal import ApusRecordFormat

extension JournalFile {
    /// The runs of a segment, sorted by how they compare with its file.
    struct Fit {
        var fitting: [(run: Run, isPresent: Bool)] = []
        /// These would leave a hole in the file, or overwrite other batches.
        var unfit: [Run] = []
    }

    /// Sound entries that are not replayed, by segment.
    package typealias Leftovers = [(id: SegmentID, runs: [Run])]

    func fit(_ runs: [Run], in file: any File) throws(FileError) -> Fit {
        var (fit, size) = (Fit(), try file.size())
        let damagedBytes = damage.reduce(0) { $0 + $1.range.count }
        for run in runs {
            let comparison = run.compare(with: file, size: size)
            let known = fit.fitting.last?.run.end ?? 0
            var isFitting = comparison != .foreign
            // A damaged entry may have had the bytes before the run, and the file only zeros in their place.
            if isFitting, damagedBytes > 0 {
                isFitting = try run.followsBatches(in: file, from: known, damagedBytes)
            }
            guard isFitting else {
                fit.unfit.append(run)
                continue
            }
            fit.fitting.append((run, comparison == .present))
            size = max(size, run.end)
        }
        return fit
    }

    /// The runs that fit their segments and are missing there, by the segment's path in the log directory.
    func lostRuns(in root: String, _ files: any FileSystem) throws(FileError) -> [String: [Run]] {
        var found: [String: [Run]] = [:]
        for (id, runs) in segments {
            // The segment's own reader gets the error.
            guard let file = try? files.open(root + "/" + id.path, .read) else { continue }
            let lost = try fit(runs, in: file).fitting.filter { !$0.isPresent }
            if !lost.isEmpty { found[id.path] = lost.map(\.run) }
        }
        return found
    }

    /// The runs that do not fit their segments, or whose segments are gone.
    package func unfitRuns(in root: String, _ files: any FileSystem) throws(FileError) -> Leftovers
    {
        var found: Leftovers = []
        for (id, runs) in segments {
            let path = root + "/" + id.path
            let isGone = try files.attributes(path) == nil
            let unfit = try isGone ? runs : fit(runs, in: files.open(path, .read)).unfit
            if !unfit.isEmpty { found.append((id, unfit)) }
        }
        return found
    }
}

extension JournalFile.Run {
    /// The base offset of its first batch.
    package var firstOffset: Offset {
        (try? RecordBatchHeader(reading: bytes, at: 0))?.baseOffset ?? .zero
    }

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

    /// Whether the file has whole batches from `start` up to the run. It verifies those that reach into the
    /// last `checked` bytes.
    fileprivate func followsBatches(
        in file: any File, from start: Int, _ checked: Int
    ) throws(FileError) -> Bool {
        var scanner = BatchScanner(file: file, from: start, to: position)
        let buffer = ByteStorage(capacity: 65_536)
        while case .batch(let header) = try scanner.peek() {
            if scanner.position + header.sizeInBytes > position - checked,
                try BatchScanner.verify(header, in: file, at: scanner.position, buffer: buffer)
                    != nil
            {
                return false
            }
            scanner.pass(header)
        }
        return scanner.position == position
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
