internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A group's offsets in one topic are the source's. The metadata notes that beside the rights that were copied.
struct CopiedGroup: Hashable, Sendable {
    let name: GroupName
    let topic: ExactString

    init(_ name: GroupName, in topic: ExactString) {
        self.name = name
        self.topic = topic
    }

    /// nil for the key of a right.
    init?(key: String) {
        let parts = key.split(separator: "\0", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, parts[0] == "offsets" || parts[0] == "shares" else { return nil }
        self.init(
            GroupName(id: String(parts[2]).exact, isShareGroup: parts[0] == "shares"),
            in: String(parts[1]).exact)
    }

    var key: String {
        "\(name.isShareGroup ? "shares" : "offsets")\0\(topic.text)\0\(name.id.text)"
    }

    static func all(in image: MetadataImage) -> Set<CopiedGroup> {
        Set(image.standby?.rights.keys.compactMap { CopiedGroup(key: $0.text) } ?? [])
    }
}

/// What has to change so that this cluster has the offsets of a point. Performs no I/O.
///
/// Invariants:
/// - No group's offset passes the end of its partition's mark.
/// - An offset that the source has deleted is deleted here, or its group would skip what it was to read again.
/// - A group that never had offsets from the source keeps its own. So a group is noted before its offsets are stored, and until
///   they are deleted.
struct OffsetPlan {
    /// In order.
    let changes: [(GroupPosition, GroupValue)]
    /// To be stored before the changes, and after them.
    let notes: (before: [MetadataRecord], after: [MetadataRecord])

    /// - Parameters:
    ///   - point: nil unless it has arrived.
    ///   - own: this cluster's offsets. Of share groups it has those that are known.
    ///   - inherited: what the source has copied from this cluster, when that was its source.
    init(
        _ point: SourcePoint?, _ plan: PointPlan, over own: GroupValues,
        inherited: Set<CopiedGroup>, in image: MetadataImage
    ) {
        var wanted = GroupValues()
        for (position, value) in own {
            guard let limit = plan.limits[position.partition], value.offset > limit else {
                continue
            }
            wanted[position] = GroupValue(offset: limit)
        }
        let reached = point == nil ? [:] : plan.reached
        var theirs = GroupValues()
        for (position, var value) in point?.groups ?? [:] where value.offset >= .zero {
            guard let (copy, mark) = reached[position.partition] else { continue }
            value.offset = min(value.offset, mark.end)
            theirs[GroupPosition(group: position.group, partition: copy)] = value
        }
        let copies = Dictionary(grouping: reached.values.map(\.copy)) {
            image.topic($0.topic)?.name.exact
        }
        let present = Set(
            theirs.keys.compactMap { position in
                image.topic(position.partition.topic).map {
                    CopiedGroup(position.group, in: $0.name.exact)
                }
            })
        let noted = CopiedGroup.all(in: image)
        let shown = noted.union(inherited).filter {
            copies[$0.topic] != nil && (!$0.name.isShareGroup || point?.hasShareGroups == true)
        }
        // A share group can lose its positions only in a whole topic.
        for group in shown where !(group.name.isShareGroup && present.contains(group)) {
            for copy in copies[group.topic] ?? [] {
                let position = GroupPosition(group: group.name, partition: copy)
                guard theirs[position] == nil, group.name.isShareGroup || own[position] != nil
                else { continue }
                theirs[position] = .deleted
            }
        }
        wanted.merge(theirs) { $1 }
        changes = wanted.filter { own[$0.key] != $0.value }.sorted { $0.key < $1.key }.map {
            ($0.key, $0.value)
        }
        let ended = noted.filter {
            point != nil && (shown.contains($0) || image.topicIDs[$0.topic.text] == nil)
        }
        notes = (
            Self.records(of: present.subtracting(noted), areRemoved: false),
            Self.records(of: ended.subtracting(present), areRemoved: true)
        )
    }

    private static func records(of groups: Set<CopiedGroup>, areRemoved: Bool) -> [MetadataRecord] {
        groups.map(\.key.exact).sorted().filter {
            $0.text.utf8.count <= MetadataLogCodec.stringLimit
        }
        .map { key in .standbyRight(.with { ($0.key, $0.isRemoved) = (key.text, areRemoved) }) }
    }
}
