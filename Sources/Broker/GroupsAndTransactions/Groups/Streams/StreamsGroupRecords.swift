internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension StreamsGroupMetadataKey: GroupKey {}
extension StreamsGroupTopologyKey: GroupKey {}
extension StreamsGroupTargetAssignmentMetadataKey: GroupKey {}
extension StreamsGroupMemberMetadataKey: MemberKey {}
extension StreamsGroupTargetAssignmentMemberKey: MemberKey {}
extension StreamsGroupCurrentMemberAssignmentKey: MemberKey {}

/// The records of streams groups, types 17 and 19 to 23. No value: a tombstone.
extension GroupRecord {
    static func streamsGroup(_ group: String, epoch: GroupEpoch, _ basis: StreamsGroupImage.Basis)
        -> GroupRecord
    {
        .streamsGroupMetadata(.init(of: group), basis.value(epoch: epoch))
    }

    static func streamsGroup(_ group: String, topology: StreamsTopology?) -> GroupRecord {
        .streamsGroupTopology(.init(of: group), topology?.value)
    }

    static func streamsGroup(_ group: String, assignmentEpoch: GroupEpoch?) -> GroupRecord {
        .streamsGroupTargetAssignmentMetadata(
            .init(of: group),
            assignmentEpoch.map { epoch in .with { $0.assignmentEpoch = epoch.rawValue } })
    }

    static func streamsGroup(_ group: String, member: String, profile: StreamsProfile?)
        -> GroupRecord
    {
        .streamsGroupMemberMetadata(.init(of: group, member: member), profile?.value)
    }

    static func streamsGroup(_ group: String, member: String, state: StreamsMemberState?)
        -> GroupRecord
    {
        .streamsGroupCurrentMemberAssignment(.init(of: group, member: member), state?.value)
    }

    static func streamsGroup(_ group: String, member: String, target: Tasks?) -> GroupRecord {
        let value = target.map { tasks in
            StreamsGroupTargetAssignmentMemberValue.with {
                ($0.activeTasks, $0.standbyTasks) = (tasks.lists(.active), tasks.lists(.standby))
                $0.warmupTasks = tasks.lists(.warmup)
            }
        }
        return .streamsGroupTargetAssignmentMember(.init(of: group, member: member), value)
    }

    /// The streams group that the record is about; nil for another kind of record.
    var streamsGroup: String? {
        switch self {
        case .streamsGroupMetadata(let key, _): key.groupId
        case .streamsGroupTopology(let key, _): key.groupId
        case .streamsGroupMemberMetadata(let key, _): key.groupId
        case .streamsGroupTargetAssignmentMetadata(let key, _): key.groupId
        case .streamsGroupTargetAssignmentMember(let key, _): key.groupId
        case .streamsGroupCurrentMemberAssignment(let key, _): key.groupId
        default: nil
        }
    }
}

extension StreamsGroupImage.Basis {
    private static let standbysKey = "num.standby.replicas"

    init(_ value: StreamsGroupMetadataValue) {
        let setting = value.lastAssignmentConfigs?.first { $0.key == Self.standbysKey }
        self.init(
            topicsHash: value.metadataHash, readyTopology: value.validatedTopologyEpoch,
            standbys: setting.flatMap { Int32($0.value) })
    }

    fileprivate func value(epoch: GroupEpoch) -> StreamsGroupMetadataValue {
        var value = StreamsGroupMetadataValue()
        (value.epoch, value.metadataHash) = (epoch.rawValue, topicsHash)
        value.validatedTopologyEpoch = readyTopology
        value.lastAssignmentConfigs = standbys.map { count in
            [.with { ($0.key, $0.value) = (Self.standbysKey, "\(count)") }]
        }
        return value
    }
}

extension StreamsGroupImage {
    /// The records that make the group what it is.
    var records: [GroupRecord] {
        var records: [GroupRecord] = members.values.map {
            .streamsGroup(id, member: $0.id, profile: $0.profile)
        }
        records += [.streamsGroup(id, topology: topology), .streamsGroup(id, epoch: epoch, basis)]
        records += targets.keys.sortedTexts.map {
            .streamsGroup(id, member: $0, target: targets[$0])
        }
        records.append(.streamsGroup(id, assignmentEpoch: assignmentEpoch))
        return records + members.values.map { .streamsGroup(id, member: $0.id, state: $0.state) }
    }

    /// The records that take a member out. The others' heartbeats compute the next target.
    func removal(of member: String) -> [GroupRecord] {
        tombstones(of: member) + [.streamsGroup(id, epoch: epoch.next, basis)]
    }

    /// The records that take the whole group out, in an order that Kafka can load.
    var tombstones: [GroupRecord] {
        members.names.exactSet.union(targets.keys).sortedTexts.flatMap(tombstones(of:)) + [
            .streamsGroup(id, assignmentEpoch: nil), .streamsGroupMetadata(.init(of: id), nil),
            .streamsGroup(id, topology: nil),
        ]
    }

    private func tombstones(of member: String) -> [GroupRecord] {
        [
            .streamsGroup(id, member: member, state: nil),
            .streamsGroup(id, member: member, target: nil),
            .streamsGroup(id, member: member, profile: nil),
        ]
    }
}
