package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A group of the new consumer protocol (KIP-848): the coordinator assigns, and each member is led
/// to its part of the assignment by its own heartbeats, one at a time, while the others go on.
///
/// The cycle: a change of who is in the group or of what they read bumps the group's epoch; the
/// next heartbeat of anyone, but no sooner than an interval after the last time, makes a new target
/// assignment for that epoch; and every heartbeat takes its member a step towards its target
/// (`ConsumerMemberState`).
///
/// States: *Empty*, *Assigning* (the target is older than the group), *Reconciling* (a member is
/// not where its target is) and *Stable*. Inputs: heartbeats, requests of classic members while the
/// group moves from one protocol to the other, the members' timers, and the cluster's topics.
///
/// A decision changes nothing: it yields an answer and records, and `followUp` comes once the
/// records have been replayed. A heartbeat that changes nothing costs no record and no timer, and
/// looks at no other member unless the cluster's topics have changed since the group last looked at
/// them. After a restart only deadlines are lost: `activate` sets them anew.
///
/// Invariants: no partition has two owners; the group's epoch does not go back; the target of one
/// epoch is made once.
package struct ConsumerGroup: Sendable {
    package private(set) var image: ConsumerGroupImage
    var deadlines: [ExactString: MemberDeadlines] = [:]
    /// The last change of the cluster's topics that `image.topics` was compared with.
    private(set) var seenTopics: Offset?
    private(set) var patternStates: [ExactString: PatternState] = [:]
    /// Of the members with a pattern, where there is an authorizer.
    var rights: [ExactString: SubscriberRights] = [:]
    /// When the target was made; nil: before this coordinator.
    var assignedAt: MonotonicTime?

    package init(id: String) { image = ConsumerGroupImage(id: id) }

    init(image: ConsumerGroupImage) { self.image = image }

    package var id: String { image.id }
    package var isEmpty: Bool { image.members.isEmpty }

    package mutating func replay(_ record: GroupRecord) { image.replay(record) }

    package mutating func note(_ check: ConsumerTopicCheck) {
        seenTopics = check.topics
        patternStates = check.patterns
    }
}

/// What a decision about a consumer group goes by.
package struct ConsumerContext {
    package let cluster: MetadataImage
    package let settings: ConsumerGroupSettings
    package let now: ShardTime
    let searchResults: [ExactString: PatternSearches.Result]
    let isMemoryUsedUp: Bool
    /// The rights of the client that sent a heartbeat; nil without an authorizer.
    package var access: Access?
}

/// An answer, the records that must be in the log before it, and what follows once they are.
package struct ConsumerDecision<Response> {
    package var response: Response
    package var records: [GroupRecord]
    var followUp = ConsumerFollowUp()
}

/// What is volatile of a decision.
package struct ConsumerFollowUp: Sendable {
    /// The member that was heard of.
    var heard: String?
    /// Its rights, if it has a pattern and there is an authorizer.
    var rights: SubscriberRights?
    /// Members that are out, or go on under another id.
    package var gone: [String] = []
    package var check: ConsumerTopicCheck?
    /// A new target was made.
    var hasAssigned = false
    /// The classic member that was heard of must ask for its assignment now; or has done so.
    var mustSync = false
    var hasSynced = false
    /// The group was a classic one: all of its members are new here.
    var isConversion = false
}

/// That the group compared what it knows of topics with the cluster's.
package struct ConsumerTopicCheck: Sendable {
    /// The last change of topics that it saw.
    package let topics: Offset
    var patterns: [ExactString: PatternState] = [:]
    /// The patterns that the shard is to search for.
    var searches: [String] = []
}

package typealias ConsumerDraft = GroupDraft<ConsumerGroupImage>
