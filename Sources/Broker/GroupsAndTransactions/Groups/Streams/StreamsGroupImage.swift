internal import ApusPrimitives
internal import ApusWireProtocol

/// A streams group as its records tell it. Only `replay` changes it.
///
/// Invariants: `holders` lists exactly the tasks that the members hold; `byteCount` counts the topology,
/// the members and their targets.
struct StreamsGroupImage: GroupImage, Sendable {
    /// What the group's epoch was raised for, beside changes of its members (record type 17).
    struct Basis: Equatable, Sendable {
        /// Of the topology's topics. Kafka computes another, so the epoch rises once when the coordinator
        /// moves between Kafka and Apus.
        var topicsHash: Int64 = 0
        /// The topology's epoch while its topics are in order, else -1.
        var readyTopology: Int32 = -1
        var standbys: Int32?
    }

    private struct Holder: Equatable, Sendable {
        let member: ExactString
        let role: TaskKind.Role
    }

    /// Of a group without records, as in Kafka. So a member has an epoch before the first assignment.
    private static let firstEpoch = GroupEpoch(1)
    /// Roughly the memory of a member apart from its texts, and of a task that is held or in a target.
    private static let (memberBytes, taskBytes) = (600, 100)

    let id: String
    private(set) var epoch = firstEpoch
    private(set) var basis = Basis()
    /// The epoch of `targets`; below `epoch` while a new assignment is due.
    private(set) var assignmentEpoch = firstEpoch
    private(set) var topology: StreamsTopology?
    private(set) var members = SharedMap<ExactString, StreamsMember>()
    private(set) var targets: [ExactString: Tasks] = [:]
    private var holders: [TaskID: [Holder]] = [:]
    /// What it counts towards the memory limit of groups.
    private(set) var byteCount = 0

    init(id: String) { self.id = id }

    func target(of member: String) -> MemberTarget<TaskKind> {
        MemberTarget(epoch: assignmentEpoch, partitions: targets[member] ?? .none)
    }

    /// Whether the member may take the task: no other member of its process has it in any role, and
    /// nobody else runs it if the member is to.
    func isFree(_ partition: PartitionIndex, of kind: TaskKind, for member: StreamsMember) -> Bool {
        let task = TaskID(subtopology: kind.subtopology, partition: partition)
        return !(holders[task] ?? []).contains { holder in
            holder.member != member.id.exact
                && (holder.role == .active && kind.role == .active
                    || members[holder.member]?.profile.process == member.profile.process)
        }
    }

    /// Kafka's name of the group's state.
    var stateName: String {
        if members.isEmpty { return "Empty" }
        if topology?.epoch != basis.readyTopology { return "NotReady" }
        if epoch > assignmentEpoch { return "Assigning" }
        let isSettled = members.values.allSatisfy { $0.state.isReconciled(to: assignmentEpoch) }
        return isSettled ? "Stable" : "Reconciling"
    }
}

// MARK: Replay

extension StreamsGroupImage {
    /// Takes in a record of this group. The shard handles the tombstone of the group itself.
    mutating func replay(_ record: GroupRecord) {
        switch record {
        case .streamsGroupMetadata(_, let value?):
            (epoch, basis) = (GroupEpoch(value.epoch), Basis(value))
        case .streamsGroupTopology(_, let value):
            byteCount -= topology?.byteCount ?? 0
            topology = value.map(StreamsTopology.init)
            byteCount += topology?.byteCount ?? 0
        case .streamsGroupMemberMetadata(let key, let value):
            replace(key.memberId) { member in
                value.map { StreamsMember(id: member.id, profile: .init($0), state: member.state) }
            }
        case .streamsGroupCurrentMemberAssignment(let key, let value):
            if value == nil && members[key.memberId] == nil { return }
            let state = value.map { StreamsMemberState($0) } ?? .left
            replace(key.memberId) { StreamsMember(id: $0.id, profile: $0.profile, state: state) }
        case .streamsGroupTargetAssignmentMetadata(_, let value):
            assignmentEpoch = value.map { GroupEpoch($0.assignmentEpoch) } ?? Self.firstEpoch
        case .streamsGroupTargetAssignmentMember(let key, let value):
            let target = value.map {
                Tasks(active: $0.activeTasks, standby: $0.standbyTasks, warmup: $0.warmupTasks)
            }
            byteCount +=
                ((target?.count ?? 0) - (targets[key.memberId]?.count ?? 0)) * Self.taskBytes
            targets[key.memberId] = target
        default: break
        }
    }

    /// Changes or removes a member, which is created if there is none.
    private mutating func replace(_ id: String, _ change: (StreamsMember) -> StreamsMember?) {
        let old = members[id]
        let new = change(old ?? StreamsMember(id: id))
        members[id] = new
        func size(_ member: StreamsMember?) -> Int {
            member.map { Self.memberBytes + $0.id.utf8.count + $0.profile.byteCount } ?? 0
        }
        let (before, after) = (old?.state.held ?? .none, new?.state.held ?? .none)
        byteCount += size(new) - size(old) + (after.count - before.count) * Self.taskBytes
        for (kind, partition) in before.subtracting(after).all {
            let task = TaskID(subtopology: kind.subtopology, partition: partition)
            holders[task]?.removeAll { $0 == Holder(member: id.exact, role: kind.role) }
            if holders[task]?.isEmpty == true { holders[task] = nil }
        }
        for (kind, partition) in after.subtracting(before).all {
            holders[TaskID(subtopology: kind.subtopology, partition: partition), default: []]
                .append(Holder(member: id.exact, role: kind.role))
        }
    }
}
