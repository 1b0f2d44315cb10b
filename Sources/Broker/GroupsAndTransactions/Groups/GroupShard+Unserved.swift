package import ApusPrimitives
internal import ApusWireProtocol

/// Groups of a kind that a later Kafka has added. Only the keys of their records are known.
///
/// The records of such a group stay in the log, its id stays taken and its offsets do not expire, so that
/// Kafka finds it as it was. Nobody can join it, so it counts as empty.
extension GroupShard {
    /// Notes a record of an unknown type. Every key in this topic has the group's id after the type.
    /// Unknown types below the last known one are retired.
    package mutating func replayUnknown(key: Bytes, isTombstone: Bool) {
        var reader = ByteReader(key)
        guard let type = try? reader.readInt16(), type > StreamsGroupTopologyKey.recordType,
            let id = try? reader.readString(compact: false)
        else { return }
        if !isTombstone {
            unserved[id, default: []].insert(key.detached)
            return
        }
        unserved[id]?.remove(key)
        if unserved[id]?.isEmpty == true { unserved[id] = nil }
    }

    /// After loading. If a served group has records under the same id, that group stays: a later Kafka
    /// may add a record type to a kind that is served.
    mutating func addUnservedGroups() {
        for id in unserved.keys where groups[id.text]?.isVoid != false {
            groups[id.text] = .unserved
        }
        unserved = [:]
    }
}
