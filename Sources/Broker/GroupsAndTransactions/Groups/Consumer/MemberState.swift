package import ApusPrimitives
package import ApusWireProtocol

package typealias ConsumerMemberState = MemberState<TopicID>
package typealias ConsumerTarget = MemberTarget<TopicID>

/// Where a member stands on its way to its target (record types 8 and 22). A state machine by itself.
///
/// States, inputs and what follows:
/// - *stable*: has what its epoch's target says. A newer target makes it give up what is not in
///   that first; with nothing to give up it takes the new epoch at once.
/// - *revoking*: has been told to give up `pending`, and keeps its old epoch until a heartbeat
///   lists partitions without any of them.
/// - *waiting*: has the new epoch, but some of its target is still in other hands; each heartbeat
///   gives it what has become free.
///
/// Invariants: the epoch grows, but for a static member, which has -2 while it is away for now and
/// begins at 0 when it is back; `assigned` and what is pending do not overlap; a partition enters
/// `assigned` only when nobody else has it, and leaves a member's hands only when the member said
/// so, left or was given up. So no partition ever has two owners.
package struct MemberState<Key: Hashable & Comparable & Sendable>: Equatable, Sendable {
    package enum Progress: Equatable, Sendable {
        case stable
        case revoking(pending: KeyedPartitions<Key>)
        case waiting
    }

    package var epoch: GroupEpoch
    /// The epoch before `epoch`: a member that did not get the last answer still speaks of it.
    var previousEpoch: GroupEpoch
    /// What it may read.
    var assigned: KeyedPartitions<Key>
    var progress: Progress
    /// When it was given each partition that it holds.
    var assignmentEpochs = AssignmentEpochs<Key>()

    static var joining: Self {
        Self(epoch: .joining, previousEpoch: .joining, assigned: .none, progress: .stable)
    }

    /// After a member's state is deleted, until the member itself is.
    static var left: Self {
        Self(epoch: .leaving, previousEpoch: .leaving, assigned: .none, progress: .stable)
    }

    /// What it was told to give up and may still have.
    var pending: KeyedPartitions<Key> {
        if case .revoking(let pending) = progress { pending } else { .none }
    }

    var isRevoking: Bool {
        if case .revoking = progress { true } else { false }
    }

    /// All that nobody else may have.
    package var held: KeyedPartitions<Key> { assigned.union(pending) }

    /// What it has held without interruption since an epoch.
    package func held(since epoch: GroupEpoch) -> KeyedPartitions<Key> {
        assignmentEpochs.assigned(upTo: epoch).intersection(held)
    }

    func isReconciled(to epoch: GroupEpoch) -> Bool {
        self.epoch == epoch && progress == .stable
    }

    /// A member may be one epoch behind if the last answer did not reach it: it must not have more
    /// than it was given since. Epoch 0 is always accepted: a fenced member has given up its
    /// partitions and joins again (KAFKA-19233).
    ///
    /// - Parameter kind: of the group, for the message.
    func check(
        _ theirs: GroupEpoch, owning owned: @autoclosure () -> KeyedPartitions<Key>?, kind: String
    ) throws(Refusal) {
        if theirs == epoch || theirs == .joining { return }
        if theirs < epoch, theirs == previousEpoch, owned()?.isSubset(of: assigned) == true {
            return
        }
        throw Refusal(
            .fencedMemberEpoch,
            "The \(kind) group member has a \(theirs > epoch ? "greater" : "smaller") member epoch "
                + "(\(theirs)) than the one known by the group coordinator (\(epoch)). The member "
                + "must abandon all its partitions and rejoin.")
    }
}

// MARK: Reconciliation

/// What a member is to become, as of one target assignment.
package struct MemberTarget<Key: Hashable & Comparable & Sendable> {
    package let epoch: GroupEpoch
    package let partitions: KeyedPartitions<Key>
}

extension MemberState {
    /// The state after a heartbeat.
    ///
    /// - Parameters:
    ///   - owned: what the member says that it has; nil when it says nothing of it.
    ///   - isFree: whether nobody but the member itself holds a partition.
    func reconciled(
        to target: MemberTarget<Key>, owned: KeyedPartitions<Key>?,
        isFree: (Key, PartitionIndex) -> Bool
    ) -> MemberState {
        func mayHave(_ partitions: KeyedPartitions<Key>) -> Bool {
            owned.map { !$0.isDisjoint(with: partitions) } ?? !partitions.isEmpty
        }
        var next = self
        switch progress {
        case .stable:
            if epoch == target.epoch { return self }
        case .waiting: break
        case .revoking(let pending):
            if owned == nil || mayHave(pending) { return self }
            // It is past the target for which it gave them up; there may be a newer one by now.
            next.enter(min(epoch.next, target.epoch), from: epoch)
        }
        let kept = assigned.intersection(target.partitions)
        let surplus = assigned.subtracting(kept)
        next.assigned = kept
        if mayHave(surplus) {
            next.progress = .revoking(pending: surplus)
            next.assignmentEpochs.keep(only: assigned)
            return next
        }
        let missing = target.partitions.subtracting(kept)
        let free = missing.filter(isFree)
        next.assigned = kept.union(free)
        next.assignmentEpochs.keep(only: kept)
        next.assignmentEpochs.add(free, in: target.epoch)
        next.progress = free == missing ? .stable : .waiting
        next.enter(target.epoch, from: epoch)
        return next
    }

    /// - Parameter told: the last epoch that the member was told, however many it passes in one heartbeat.
    private mutating func enter(_ next: GroupEpoch, from told: GroupEpoch) {
        if next == epoch { return }
        (previousEpoch, epoch) = (told, next)
    }
}

// MARK: Records of consumer groups

extension ConsumerMemberState {
    /// A state that a later release may have written is taken for *waiting*: the next heartbeat
    /// leads on from what the member has.
    init(_ value: ConsumerGroupCurrentMemberAssignmentValue) {
        epoch = GroupEpoch(value.memberEpoch)
        previousEpoch = GroupEpoch(value.previousMemberEpoch)
        assigned = AssignedPartitions(value.assignedPartitions)
        switch value.state {
        case 0: progress = .stable
        case 1:
            progress = .revoking(pending: AssignedPartitions(value.partitionsPendingRevocation))
        default: progress = .waiting
        }
        assignmentEpochs = AssignmentEpochs(
            (value.assignedPartitions + value.partitionsPendingRevocation).map {
                ($0.topicId, $0.partitions, $0.assignmentEpochs)
            },
            default: max(epoch, .joining))
    }

    package var value: ConsumerGroupCurrentMemberAssignmentValue {
        var value = ConsumerGroupCurrentMemberAssignmentValue()
        value.memberEpoch = epoch.rawValue
        value.previousMemberEpoch = previousEpoch.rawValue
        value.assignedPartitions = stored(assigned)
        value.partitionsPendingRevocation = stored(pending)
        switch progress {
        case .stable: value.state = 0
        case .revoking: value.state = 1
        case .waiting: value.state = 2
        }
        return value
    }

    private func stored(_ partitions: AssignedPartitions)
        -> [ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions]
    {
        partitions.topics.map { topic in
            var entry = ConsumerGroupCurrentMemberAssignmentValue.TopicPartitions(topic)
            entry.assignmentEpochs = assignmentEpochs.stored(for: topic, default: epoch)
            return entry
        }
    }
}
