package import ApusPrimitives
internal import ApusRecordFormat

/// Deciding which records have to be checked before they are sent, and checking them.
extension Log {
    /// The log directory (`log.dirs`) that holds this log.
    package var rootPath: String { context.path }

    /// Applies the probe that a slice asked for. Returns how many of the slice's bytes are still trusted.
    package func noteProbe(_ probe: FileProbe, for slice: LogSlice) throws(LogError) -> Int {
        guard let probed = slice.trust.probe else { return slice.trust.byteCount }
        let now = context.world.clock.wall()
        return try withContents { (contents, _) throws(LogError) in
            guard let index = contents.segmentIndex(for: slice.trust.segment) else { return 0 }
            contents.segments[index].trusted.noteProbe(of: probed, probe, at: now)
            // The segment may have been replaced since the slice was found.
            let range = probed.lowerBound..<probed.lowerBound + slice.trust.byteCount
            let count = contents.segments[index].trusted.count(atStartOf: range, now: now)
            return count == range.count ? count : 0
        }
    }

    /// Stops trusting the slice that `read` returns for these arguments, so that it is checked before
    /// it is sent again.
    package func distrust(from offset: Offset, byteCount: Int) throws(LogError) {
        try withContents { (contents, _) throws(LogError) in
            guard let found = try contents.bytes(from: offset, byteCount) else { return }
            contents.segments[found.segment].trusted.forget(found.range)
        }
    }

    /// Checks the slice that `read` gives for these arguments: checksums, and the order of offsets with
    /// the batches before and after it. It is trusted afterwards, up to the damage if there is any. Blocks.
    package func verify(
        from offset: Offset, byteCount: Int, checksEpochs: Bool = true
    ) throws(LogError) -> DamagedPlace? {
        // No segment is truncated, replaced or repaired meanwhile.
        try restructure { () throws(LogError) in
            let plan = try withContents { (contents, _) throws(LogError) in
                try contents.planCheck(from: offset, byteCount, checksEpochs: checksEpochs)
            }
            guard let plan else { return nil }
            if let earlier = plan.earlier,
                case .damage(let place, let reason) = earlier.check(byteCount: earlier.size)
            {
                return try noteDamage(at: place, reason, in: earlier)
            }
            noteScan(of: plan.range, in: plan.part)
            let finding = plan.part.check(byteCount: plan.range.count)
            var damage: DamagedPlace?
            if case .damage(let place, let reason) = finding {
                damage = try noteDamage(at: place, reason, in: plan.part)
            }
            let (start, end) = (plan.range.lowerBound, plan.soundEnd(after: finding))
            let now = context.world.clock.wall()
            try withContents { (contents, _) throws(LogError) in
                guard let index = contents.segmentIndex(for: plan.part.target) else { return }
                contents.segments[index].trusted.noteCheck(start..<max(start, end), at: now)
            }
            return damage
        }
    }
}
