package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// What a shard may want to be woken for. At most one timer of a key runs.
package enum GroupTimer: Hashable, Sendable {
    /// A member (or one that was promised a member id) has not been heard of for too long.
    case session(group: ExactString, member: ExactString)
    /// A rebalance has lasted long enough.
    case rebalance(group: ExactString)
    /// Offsets that have outlived their retention go.
    case offsetExpiry
    /// The search for the topics of a pattern goes on.
    case patternSearch
    /// The share coordinators have not carried out a share group's order in time.
    case shareOperation(group: ExactString)
}

package typealias GroupEffect = ShardEffect<GroupAppend, GroupAnswer, GroupTimer, ShareStateOrder>

/// Records that belong together, and what follows when they are in the log.
package struct GroupAppend: ShardAppend {
    /// In the order in which they must lie in the log. Never empty.
    package let records: [GroupRecord]
    package let transaction: TransactionalWrite?
    let purpose: Purpose

    package var encodedRecords: [EncodedRecord] { GroupRecordCodec.encode(all: records) }

    package enum Purpose: Sendable {
        /// Answers a request.
        case answer(ShardTicket, GroupAnswer)
        /// Hands out what a classic group's leader assigned.
        case assignment(group: String)
        /// Lets a static member go on under a new member id without a rebalance.
        case replacement(group: String, StaticReplacement)
        /// Changes a group of the new protocol.
        case consumer(ConsumerGroupChange)
        /// Makes a consumer group whose members are all classic a classic group.
        case downgrade(group: String)
        /// Takes out an empty consumer group or streams group, for a classic member to join.
        case vacated(JoinGroupRequest, ShardCall)
        /// Changes a share group.
        indirect case share(ShareGroupChange)
        /// Changes a streams group.
        indirect case streams(StreamsGroupChange)
        /// Nobody waits for it.
        case upkeep
    }

    init(
        _ records: [GroupRecord], _ purpose: Purpose, in transaction: TransactionalWrite? = nil
    ) {
        precondition(!records.isEmpty, "nothing to append")
        self.records = records
        self.transaction = transaction
        self.purpose = purpose
    }
}

/// One step of a shard: what it goes by, and the place for its effects.
package struct GroupStep {
    package let now: ShardTime
    package let settings: GroupSettings
    /// Settings of single resources, groups among them.
    let configurations: SharedMap<ConfigResource, ResourceConfiguration>
    package let random: any RandomSource
    /// The members of all groups say as much of themselves as they may.
    let isMemoryUsedUp: Bool
    package private(set) var effects: [GroupEffect] = []

    init(
        now: ShardTime, settings: GroupSettings,
        configurations: SharedMap<ConfigResource, ResourceConfiguration>, random: any RandomSource,
        isMemoryUsedUp: Bool
    ) {
        self.now = now
        self.settings = settings
        self.configurations = configurations
        self.random = random
        self.isMemoryUsedUp = isMemoryUsedUp
    }

    /// At the same time, with the same settings, and without effects.
    init(like other: GroupStep) {
        self = other
        effects = []
    }

    /// What holds for one group of the new protocol.
    func consumerSettings(of group: String) -> ConsumerGroupSettings {
        settings.consumer.with(configurations[ConfigResource(.group, group)] ?? .empty)
    }

    func shareSettings(of group: String) -> ShareGroupSettings {
        settings.share.with(configurations[ConfigResource(.group, group)] ?? .empty)
    }

    func streamsSettings(of group: String) -> StreamsGroupSettings {
        settings.streams.with(configurations[ConfigResource(.group, group)] ?? .empty)
    }

    mutating func order(_ order: ShareStateOrder) { effects.append(.order(order)) }

    package mutating func append(
        _ records: [GroupRecord], _ purpose: GroupAppend.Purpose,
        in transaction: TransactionalWrite? = nil
    ) {
        effects.append(.append(GroupAppend(records, purpose, in: transaction)))
    }

    package mutating func answer(_ ticket: ShardTicket, _ answer: GroupAnswer) {
        effects.append(.answer(ticket, answer))
    }

    package mutating func setTimer(_ timer: GroupTimer, at time: MonotonicTime) {
        effects.append(.setTimer(timer, at: time))
    }

    package mutating func cancelTimer(_ timer: GroupTimer) {
        effects.append(.cancelTimer(timer))
    }

    package mutating func note(_ level: LogLevel, _ line: String) {
        effects.append(.note(level, line))
    }
}
