package import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusSettings

/// What the share partitions of a broker have in common.
final class ShareContext: Sendable {
    let view: CurrentView
    let world: World
    let states: ShareStates
    let deadLetters: DeadLetters
    let checks: ReadChecks
    let damage: DamageWatch
    let decompression = DecompressionPool()
    let totals = Guarded(ShareTotals())

    init(
        view: CurrentView, world: World, states: ShareStates, deadLetters: DeadLetters,
        checks: ReadChecks, damage: DamageWatch
    ) {
        self.view = view
        self.world = world
        self.states = states
        self.deadLetters = deadLetters
        self.checks = checks
        self.damage = damage
    }
}

/// What has happened to the records of this broker's share partitions since it started.
package struct ShareTotals: Sendable {
    private static let groupLimit = 1000

    package var accepted = 0, released = 0, rejected = 0, renewed = 0
    package var expiredLocks = 0
    package var deadLetters = 0
    /// Attempts, not records.
    package var failedDeadLetterWrites = 0, failedStateWrites = 0
    /// By group. Those beyond the limit count together, under the empty id.
    package private(set) var dropped: [ExactString: DroppedRecords] = [:]

    mutating func add(_ records: DroppedRecords, of group: ExactString) {
        let hasRoom = dropped.count < Self.groupLimit || dropped[group] != nil
        dropped[hasRoom ? group : "".exact, default: DroppedRecords()].add(records)
    }

    mutating func add(_ tally: SharePartition.Tally, of group: ExactString) {
        if tally.dropped != DroppedRecords() { add(tally.dropped, of: group) }
        accepted &+= tally.accepted
        released &+= tally.released
        rejected &+= tally.rejected
        renewed &+= tally.renewed
        expiredLocks &+= tally.expired
    }
}

extension ClusterView {
    func shareSettings(of group: ExactString) -> ShareGroupSettings {
        settings.groups.share.with(image.configuration(of: ConfigResource(.group, group.text)))
    }
}
