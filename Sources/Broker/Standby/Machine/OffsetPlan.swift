internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// What has to change so that this cluster has the offsets of a point. Performs no I/O.
///
/// Invariants:
/// - No group's offset, and no share group's progress, passes the end of its partition's mark.
/// - An offset that the source has deleted is deleted here, or its group would skip what it was to read again.
/// - A group that never had offsets from the source keeps its own. So a group is noted before its offsets are stored, and until
///   they are deleted.
struct OffsetPlan {
    /// A topic that is being deleted may lose its offsets before its logs. Its copy has to keep both.
    private static let deletionMilliseconds: Int64 = 2000

    private var wanted = GroupValues()
    private let own: GroupValues
    /// The offsets that the source lacks and that are not deleted yet, with the time of the first point that lacked each.
    private(set) var missing: [GroupPosition: Timestamp]
    /// To be stored before the changes, and after them.
    private(set) var notes: (before: [MetadataRecord], after: [MetadataRecord]) = ([], [])

    /// - Parameters:
    ///   - point: nil unless it has arrived.
    ///   - own: this cluster's offsets. Of share groups it has those that are known, and all if the plan has limits.
    ///   - missing: of the previous plan.
    init(
        _ point: SourcePoint?, _ plan: PointPlan, over own: GroupValues,
        missing: [GroupPosition: Timestamp], in image: MetadataImage
    ) {
        (self.own, self.missing) = (own, missing)
        for (position, value) in own {
            guard let limit = plan.limits[position.partition] else { continue }
            wanted[position] =
                value.offset > limit ? GroupValue(offset: limit) : value.limited(to: limit)
        }
        guard let point else { return }
        var theirs = GroupValues()
        var present: Set<CopiedGroup> = []
        for (position, value) in point.groups where value.offset >= .zero {
            guard let (copy, mark) = plan.reached[position.partition],
                let topic = image.topic(copy.topic)
            else { continue }
            theirs[GroupPosition(group: position.group, partition: copy)] =
                value.limited(to: mark.end)
            present.insert(CopiedGroup(name: position.group, topic: topic.name.exact))
        }
        wanted.merge(theirs) { $1 }
        let copies = Dictionary(grouping: plan.reached.values.map(\.copy)) {
            image.topic($0.topic)?.name.exact
        }
        let noted = Set(image.standbyNotes.compactMap(\.group))
        var ended = noted.filter { image.topicIDs[$0.topic.text] == nil }
        self.missing = [:]
        for group in noted {
            // A share group can lose its positions only in a whole topic.
            guard let partitions = copies[group.topic],
                !group.name.isShareGroup || point.hasShareGroups && !present.contains(group)
            else { continue }
            let lacked = partitions.map { GroupPosition(group: group.name, partition: $0) }.filter {
                theirs[$0] == nil && (group.name.isShareGroup || own[$0] != nil)
            }
            let areGone = delete(lacked, at: point.time, missingSince: missing)
            if areGone, !present.contains(group) { ended.insert(group) }
        }
        notes = (
            StandbyNote.records(
                adding: present.subtracting(noted).map { .copied($0) }, removing: []),
            StandbyNote.records(adding: [], removing: ended.map { .copied($0) })
        )
    }

    /// Returns whether all have been missing for long enough.
    private mutating func delete(
        _ positions: [GroupPosition], at time: Timestamp, missingSince: [GroupPosition: Timestamp]
    ) -> Bool {
        for position in positions {
            let since = min(missingSince[position] ?? time, time)
            if time.rawValue - since.rawValue < Self.deletionMilliseconds {
                missing[position] = since
            } else {
                wanted[position] = .deleted
            }
        }
        return positions.allSatisfy { missing[$0] == nil }
    }

    /// In order.
    var changes: [(GroupPosition, GroupValue)] {
        wanted.filter { own[$0.key] != $0.value }.sorted { $0.key < $1.key }.map {
            ($0.key, $0.value)
        }
    }
}
