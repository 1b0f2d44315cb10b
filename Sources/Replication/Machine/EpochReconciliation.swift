package import ApusPrimitives

/// Where the records of a leader epoch end in a log.
package struct LeaderEpochEnd: Sendable, Equatable {
    package let epoch: LeaderEpoch
    /// The offset after the epoch's last record; `Offset.none` where it is not known.
    package let end: Offset
}

/// Finds where a follower's log and its leader's part (KIP-101, KIP-279).
package enum EpochReconciliation {
    /// Where to cut the follower's log. Several rounds are normal: the next fetch asks with an older
    /// epoch.
    ///
    /// - Parameters:
    ///   - leaders: the largest epoch up to the follower's last one that the leader has, and its end.
    ///   - own: where that epoch, or the largest below it, ends in the follower's log; nil where the
    ///     log knows none.
    ///   - ownEnd: of the follower's log.
    ///   - highWatermark: the follower's. All replicas had what is below.
    package static func cut(
        leaders: LeaderEpochEnd, own: LeaderEpochEnd?, ownEnd: Offset, highWatermark: Offset
    ) -> Offset {
        if leaders.end == .none { return min(highWatermark, ownEnd) }
        guard let own, own.end != .none else { return min(leaders.end, ownEnd) }
        // The leader knows records of an epoch that this log has none of: what came after the last one
        // that both may have goes.
        if own.epoch < leaders.epoch { return min(own.end, ownEnd) }
        return min(leaders.end, own.end, ownEnd)
    }

    /// Whether a follower's log is like the leader's up to its end. If not, the follower is told where the
    /// leader's part of that epoch ends.
    ///
    /// - Parameters:
    ///   - leaders: as above, for the epoch of the follower's last record.
    package static func diverges(
        _ leaders: LeaderEpochEnd, from lastEpoch: LeaderEpoch, end: Offset
    ) -> Bool {
        leaders.epoch < lastEpoch || leaders.end < end
    }
}
