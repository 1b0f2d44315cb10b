package import ApusPrimitives
internal import ApusWireProtocol

/// A group of a kind that Apus does not serve: a streams group (KIP-1071), or one that a later Kafka
/// has added. Only the keys of its records are known.
///
/// Its records stay in the log, its id stays taken and its offsets do not expire, so that Kafka finds
/// it as it was. Nobody can join it, so it counts as empty.
package struct UnservedGroup: Sendable {
    /// The record types of streams groups. Lower types belong to the kinds that are served.
    fileprivate static let streamsTypes: ClosedRange<Int16> = 17...23

    fileprivate struct Key: Hashable {
        let type: Int16
        /// What follows the type: the group's id, and in some types a member's.
        let fields: Bytes
    }

    fileprivate var keys: Set<Key> = []

    var typeName: String {
        keys.contains { Self.streamsTypes.contains($0.type) } ? "streams" : "unknown"
    }

    /// The keys of the tombstones that delete the group, in the order that Kafka needs to load them.
    /// That order is only known for streams groups.
    func tombstones(id: String) throws(Refusal) -> [Bytes] {
        guard keys.allSatisfy({ Self.streamsTypes.contains($0.type) }) else {
            throw Refusal(.unsupportedVersion, "Only Kafka can delete a group of this kind.")
        }
        func key(_ type: Int16, _ fields: Bytes) -> Bytes {
            var writer = ByteWriter()
            writer.write(type)
            writer.write(raw: fields)
            return writer.finish()
        }
        var writer = ByteWriter()
        writer.write(string: id, compact: false)
        let group = writer.finish()
        let memberTypes: Set<Int16> = [19, 21, 22]
        let members = Set(keys.filter { memberTypes.contains($0.type) }.map(\.fields))
            .sorted { $0.array.lexicographicallyPrecedes($1.array) }
        // Current assignments, targets, the targets' epoch, members, and the group's own records.
        return ([22, 21, 20, 19, 18, 17, 23] as [Int16]).flatMap { type -> [Bytes] in
            if memberTypes.contains(type) { return members.map { key(type, $0) } }
            // Only early releases wrote type 18.
            return type != 18 || keys.contains { $0.type == 18 } ? [key(type, group)] : []
        }
    }
}

extension GroupShard {
    /// Notes a record of an unknown type. Every key in this topic has the group's id after the type.
    package mutating func replayUnknown(key: Bytes, isTombstone: Bool) {
        var reader = ByteReader(key)
        guard let type = try? reader.readInt16(), type >= UnservedGroup.streamsTypes.lowerBound,
            let id = try? reader.readString(compact: false)
        else { return }
        let known = UnservedGroup.Key(type: type, fields: key.slice(2..<key.count).detached)
        if !isTombstone {
            unserved[id, default: UnservedGroup()].keys.insert(known)
            return
        }
        unserved[id]?.keys.remove(known)
        if unserved[id]?.keys.isEmpty == true { unserved[id] = nil }
    }

    /// After loading. If a served group has records under the same id, that group stays: a later Kafka
    /// may add a record type to a kind that is served.
    mutating func addUnservedGroups() {
        for (id, group) in unserved where groups[id.text]?.isVoid != false {
            groups[id.text] = .unserved(group)
        }
        unserved = [:]
    }
}
