internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A group's offsets in one topic.
struct CopiedGroup: Hashable, Sendable {
    let name: GroupName
    let topic: ExactString
}

/// What a keeper leaves for the next one. It is stored as a key, beside those of the rights that were copied.
///
/// A *term* is the time from a start to a promotion. Its number is the cluster's first producer id.
enum StandbyNote: Hashable, Sendable {
    /// These offsets are the source's.
    case copied(CopiedGroup)
    /// What the source has noted as this cluster's has been noted here as the source's.
    case inherited(term: Int64)
    /// The copy has had no part in the points since then.
    case paused(ExactString, since: Int64, term: Int64)

    /// nil for the key of a right.
    init?(key: String) {
        let parts = key.split(separator: "\0", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { return nil }
        let (topic, rest) = (String(parts[1]).exact, parts[2])
        let numbers = rest.split(separator: " ").compactMap { Int64($0) }
        switch parts[0] {
        case "offsets", "shares":
            let name = GroupName(id: String(rest).exact, isShareGroup: parts[0] == "shares")
            self = .copied(CopiedGroup(name: name, topic: topic))
        case "inherited" where numbers.count == 1: self = .inherited(term: numbers[0])
        case "paused" where numbers.count == 2:
            self = .paused(topic, since: numbers[0], term: numbers[1])
        default: return nil
        }
    }

    var key: String {
        switch self {
        case .copied(let group):
            "\(group.name.isShareGroup ? "shares" : "offsets")\0\(group.topic.text)\0\(group.name.id.text)"
        case .inherited(let term): "inherited\0\0\(term)"
        case .paused(let topic, let since, let term): "paused\0\(topic.text)\0\(since) \(term)"
        }
    }

    var group: CopiedGroup? { if case .copied(let group) = self { group } else { nil } }

    /// Empty if nothing changes.
    static func records(adding: some Sequence<Self>, removing: some Sequence<Self>)
        -> [MetadataRecord]
    {
        let changes = adding.map { ($0.key.exact, false) } + removing.map { ($0.key.exact, true) }
        return changes.filter { $0.0.text.utf8.count <= MetadataLogCodec.stringLimit }
            .sorted { $0.0 < $1.0 }
            .map { key, isRemoved in
                .standbyRight(.with { ($0.key, $0.isRemoved) = (key.text, isRemoved) })
            }
    }
}

extension MetadataImage {
    var standbyNotes: [StandbyNote] {
        standby?.rights.keys.compactMap { StandbyNote(key: $0.text) } ?? []
    }

    var standbyTerm: Int64 { standby?.link.firstProducerId ?? 0 }
}
