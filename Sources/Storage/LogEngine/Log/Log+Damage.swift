package import ApusPrimitives

/// A place in a log whose bytes are not the batch that was written there.
package struct DamagedPlace: Sendable, Equatable {
    package let file: String
    package let position: Int
    package let reason: String
    /// The end offset of the last valid batch before it.
    package let offset: Offset
    /// A later offset at which reading can go on.
    package let next: Offset
}

extension DamagedPlace: CustomStringConvertible {
    package var description: String { "\(file) at position \(position)" }
}

/// The result of checking a part of a log.
package enum CheckedPart: Sendable, Equatable {
    /// Every batch below the offset is intact.
    case sound(upTo: Offset, byteCount: Int)
    case damaged(DamagedPlace)
    /// There is nothing to read.
    case end
}

/// The result of a repair.
package enum RepairResult: Sendable, Equatable {
    /// This many bytes were rewritten.
    case repaired(byteCount: Int)
    /// The damage is gone, perhaps because its records have been deleted.
    case notNeeded
    /// The other replica has different batches there, as after compaction at different times.
    case doesNotFit
}

/// Finds damage in old records, and repairs it with another replica's batches.
extension Log {
    /// Reads and checks a part of one segment, from the batch that holds `offset` on. Blocks.
    ///
    /// - Parameters:
    ///   - byteCount: about how much to read.
    ///   - isClosedOnly: skip the active segment.
    ///   - checksEpochs: a batch's leader epoch must match the log's list of epochs.
    package func check(
        from offset: Offset, byteCount: Int, isClosedOnly: Bool, checksEpochs: Bool = true
    ) throws(LogError) -> CheckedPart {
        guard let part = try part(from: offset, isClosedOnly, checksEpochs) else { return .end }
        let start = part.start.position
        noteScan(of: start..<start + max(min(byteCount, part.size - start), 0), in: part)
        if case .sound(let place) = part.check(byteCount: byteCount) {
            return .sound(
                upTo: place.offset, byteCount: place.position - part.start.position)
        }
        // A concurrent truncation or cleaning looks like damage too, so check again without them.
        return try restructure { () throws(LogError) in
            guard let part = try self.part(from: offset, isClosedOnly, checksEpochs) else {
                return .end
            }
            switch part.check(byteCount: byteCount) {
            case .sound(let place):
                return .sound(
                    upTo: place.offset, byteCount: place.position - part.start.position)
            case .damage(let place, let reason):
                return .damaged(try noteDamage(at: place, reason, in: part))
            }
        }
    }

    /// Stops trusting the part's segment, and describes the damage.
    ///
    /// - Precondition: `restructuring` has been held since the part was found.
    func noteDamage(
        at place: SegmentPart.Place, _ reason: String, in part: SegmentPart
    ) throws(LogError) -> DamagedPlace {
        let next = try withContents { (contents, _) throws(LogError) in
            if let index = contents.segmentIndex(for: part.target) {
                contents.segments[index].trusted.forget()
            }
            return try contents.offset(after: place, beyond: part.target)
        }
        return DamagedPlace(
            file: part.file.path, position: place.position, reason: reason, offset: place.offset,
            next: next)
    }

    /// Overwrites a damaged place with another replica's batches, and syncs them. Blocks.
    ///
    /// - Parameter batches: from the place's offset on. Extra batches at the end are ignored.
    package func repair(
        _ place: DamagedPlace, with batches: Bytes
    ) throws(LogError) -> RepairResult {
        try restructure { () throws(LogError) in
            guard let part = try part(from: place.offset, false), part.file.path == place.file,
                case .damage(let found, _) = part.check(byteCount: Self.searchBytes),
                found.position == place.position
            else { return .notNeeded }
            guard let count = part.fit(batches, at: found) else { return .doesNotFit }
            // A later entry can have this place only with intact batches, which are those that are written here.
            try releaseJournal()
            // A partial write leaves the place as damaged as before.
            try context.writing { () throws(FileError) in
                try part.file.write(batches.slice(0..<count), at: found.position)
            }
            try context.committing { () throws(FileError) in try part.file.synchronize() }
            resumeCleaning()
            return .repaired(byteCount: count)
        }
    }

    /// A repair finds the damage again within this many bytes.
    private static var searchBytes: Int { 4 << 20 }

    /// Closes a log that was opened only for `check`, so that an unused log costs nothing.
    package func closeAfterCheck() throws(LogError) {
        let now = context.world.clock.wall()
        try closeIfUnchanged { (contents, configuration) throws(LogError) in
            try contents.nextExpiry(now: now, configuration)
        }
    }

    private func part(
        from offset: Offset, _ isClosedOnly: Bool, _ checksEpochs: Bool = true
    ) throws(LogError) -> SegmentPart? {
        try withContents { (contents, _) throws(LogError) in
            var part = try contents.part(from: offset, isClosedOnly: isClosedOnly)
            if checksEpochs { part?.epochs = contents.epochs }
            return part
        }
    }
}
