package import ApusPrimitives

/// Keeps the records that a truncation is about to remove.
///
/// A tail is a directory beside the log's own, with `.log` files and a marker file. Its name ends with
/// `-stray`, so no broker opens or removes it. It is written under a name that ends with `-delete`, so
/// the next start removes one that is unfinished.
extension Log {
    static var tailMarker: String { "apus-truncated-tail" }
    /// Bytes that are copied at a time.
    private static var copyBytes: Int { 1 << 20 }

    /// The leader epoch of the last record. A log whose records were all deleted reports its latest epoch.
    package var lastRecordEpoch: LeaderEpoch {
        get throws(LogError) {
            try withContents { (contents, _) throws(LogError) in
                contents.endOffset > contents.startOffset
                    ? contents.epochs.epoch(of: contents.endOffset.advanced(by: -1))
                    : contents.epochs.latest ?? .none
            }
        }
    }

    /// Copies the batches from the one that holds `offset` on. The copy is on disk when this returns.
    /// Nobody may append meanwhile. Blocks.
    ///
    /// - Returns: the directory of the copy; nil if there are no such batches.
    /// - Throws: `io` if the disk has no room for it.
    package func setAsideTail(from offset: Offset) throws(LogError) -> String? {
        try restructure { () throws(LogError) -> String? in
            let (start, end) = (max(offset, try logStartOffset), try logEndOffset)
            guard start < end else { return nil }
            // The same tail gets the same name, so a truncation that is tried again makes no second copy.
            let epoch = UInt32(truncatingIfNeeded: try lastRecordEpoch.rawValue)
            let unique = UUID128(
                high: topicID.low << 32 | UInt64(epoch),
                low: UInt64(start.rawValue) << 32 ^ UInt64(end.rawValue))
            let root = context.path + "/"
            let path = root + PartitionDirectoryName.strayName(of: topicPartition, unique: unique)
            let isThere = try context.reading { () throws(FileError) in
                try context.files.attributes(path) != nil
            }
            if !isThere {
                let draft = PartitionDirectoryName.deletedName(
                    of: topicPartition, unique: .random(context.world.random))
                try copy(start..<end, to: root + draft, renamingTo: path)
            }
            try context.synchronizeNames(in: context.path)
            return path
        }
    }

    private func copy(
        _ offsets: Range<Offset>, to draft: String, renamingTo path: String
    ) throws(LogError) {
        let files = context.unpooledFiles
        var size = 0
        try forEachSegment(in: offsets) { _, region in size += region.count }
        // Check first, or each attempt would fill the disk again.
        try requireRoom(for: size)
        do throws(LogError) {
            try context.writing { () throws(FileError) in try files.createDirectory(draft) }
            try forEachSegment(in: offsets) { (base, region) throws(LogError) in
                try copy(region, named: base, in: draft)
            }
            let note = "\(topicPartition), offsets from \(offsets.lowerBound) on\n"
            try context.writing { () throws(FileError) in
                try files.replaceDurably(
                    draft + "/" + Self.tailMarker, with: Bytes(note), directory: draft)
                try files.rename(draft, to: path)
            }
        } catch {
            context.removals.add(.directory(draft), due: context.world.clock.monotonic())
            throw error
        }
    }

    /// Calls `body` with each segment's base offset and its part of the offsets, unless that is empty.
    private func forEachSegment(
        in offsets: Range<Offset>, _ body: (Offset, FileRegion) throws(LogError) -> Void
    ) throws(LogError) {
        let bases = try withContents { (contents, _) throws(LogError) in
            contents.segments.indices.map { contents.segments[$0].baseOffset }
        }
        for (base, next) in zip(bases, bases.dropFirst() + [offsets.upperBound])
        where next > offsets.lowerBound {
            let slice = try read(
                from: max(base, offsets.lowerBound), upTo: next, maxBytes: Int(Int32.max))
            if let region = slice.region { try body(base, region) }
        }
    }

    private func copy(_ region: FileRegion, named base: Offset, in draft: String) throws(LogError) {
        let path = draft + "/" + LogFileName.name(base, .log)
        let file = try context.writing { () throws(FileError) in
            try context.unpooledFiles.open(path, .replace)
        }
        for position in stride(from: 0, to: region.count, by: Self.copyBytes) {
            let bytes = try context.reading { () throws(FileError) in
                try region.file.read(
                    count: min(Self.copyBytes, region.count - position),
                    at: region.position + position)
            }
            try context.writing { () throws(FileError) in try file.write(bytes, at: position) }
        }
        try context.writing { () throws(FileError) in try file.synchronize() }
    }
}
