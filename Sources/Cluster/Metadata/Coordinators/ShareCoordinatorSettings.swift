/// The node's settings for the share coordinator. Times are in milliseconds.
package struct ShareCoordinatorSettings: Equatable, Sendable {
    /// `share.coordinator.snapshot.update.records.per.snapshot`
    package var updatesPerSnapshot = 500
    /// `share.coordinator.state.topic.prune.interval.ms`
    package var pruneInterval: Int64 = 300_000
    /// `share.coordinator.cold.partition.snapshot.interval.ms`
    package var coldSnapshotAge: Int64 = 300_000

    package init() {}
}
