package import ApusPrimitives

extension TimestampedOffset {
    /// For a record that is found outside a log.
    package init(_ offset: Offset, at timestamp: Timestamp, in leaderEpoch: LeaderEpoch) {
        self.init(offset: offset, timestamp: timestamp, leaderEpoch: leaderEpoch)
    }
}
