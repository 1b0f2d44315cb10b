package import ApusPrimitives

/// A place in a log where something else lies than the batch that was written there.
package struct DamagedPlace: Sendable, Equatable {
    package let file: String
    package let position: Int
    package let reason: String
    /// The records before it end here.
    package let offset: Offset
    /// Where reading can go on, somewhat after it.
    package let next: Offset
}

extension DamagedPlace: CustomStringConvertible {
    package var description: String { "\(file) at position \(position)" }
}

/// What reading a part of a log again has shown.
package enum CheckedPart: Sendable, Equatable {
    /// Every batch below the offset is what was written.
    case sound(upTo: Offset, byteCount: Int)
    case damaged(DamagedPlace)
    /// There is nothing to read.
    case end
}

/// What became of a damaged place.
package enum RepairResult: Sendable, Equatable {
    /// So many bytes were rewritten.
    case repaired(byteCount: Int)
    /// The damage is gone, and maybe the records, too.
    case notNeeded
    /// The batches are others than those that were here, as in logs that were compacted at other times.
    case doesNotFit
}

/// Finding damage in what was written long ago, and writing it again from another replica.
extension Log {
    /// Reads a part of one segment again, from the batch that holds `offset` on. Blocks.
    ///
    /// - Parameters:
    ///   - byteCount: about so many bytes.
    ///   - isClosedOnly: whether to leave out the segment that is appended to.
    ///   - checksEpochs: whether a leader epoch that differs from the log's record of epochs is damage.
    package func check(
        from offset: Offset, byteCount: Int, isClosedOnly: Bool, checksEpochs: Bool = true
    ) throws(LogError) -> CheckedPart {
        guard let part = try part(from: offset, isClosedOnly, checksEpochs) else { return .end }
        if case .sound(let place) = part.check(byteCount: byteCount) {
            return .sound(
                upTo: place.offset, byteCount: place.position - part.start.position)
        }
        // What was cut or cleaned away meanwhile looks like damage, too.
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

    /// Writes batches that another replica has over a damaged place, as far as they belong there. On
    /// return they are on disk. Blocks.
    ///
    /// - Parameter batches: from the place's offset on; what comes after them does no harm.
    package func repair(
        _ place: DamagedPlace, with batches: Bytes
    ) throws(LogError) -> RepairResult {
        try restructure { () throws(LogError) in
            guard let part = try part(from: place.offset, false), part.file.path == place.file,
                case .damage(let found, _) = part.check(byteCount: Self.searchBytes),
                found.position == place.position
            else { return .notNeeded }
            guard let count = part.fit(batches, at: found) else { return .doesNotFit }
            // A write that ends halfway leaves what was there before: damage.
            try context.writing { () throws(FileError) in
                try part.file.write(batches.slice(0..<count), at: found.position)
            }
            try context.committing { () throws(FileError) in try part.file.synchronize() }
            cleaning.withLock { record in
                if case .uncleanable(.corrupt) = record.state { record.state = .resting }
            }
            return .repaired(byteCount: count)
        }
    }

    /// Damage is found again within so many bytes.
    private static var searchBytes: Int { 4 << 20 }

    /// Closes a log that was opened for `check` alone: a log that nobody uses costs nothing.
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
