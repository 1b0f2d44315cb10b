internal import ApusJSONText
package import ApusPrimitives

/// Where a node's controller listener is reached.
package struct QuorumAddress: Sendable, Hashable {
    package var host: String
    package var port: UInt16

    package init(host: String, port: UInt16) { (self.host, self.port) = (host, port) }
}

/// One node with one disk.
package struct MeetingMember: Sendable, Equatable {
    package var id: BrokerID
    /// Of its metadata log's directory; zero until that has an id.
    package var directory: UUID128
    package var quorum: QuorumAddress
    /// Its advertised inter-broker address, by which a node without an id is recognised. Empty if that
    /// changes with each start.
    package var address: String

    package init(id: BrokerID, directory: UUID128, quorum: QuorumAddress, address: String = "") {
        (self.id, self.directory, self.quorum, self.address) = (id, directory, quorum, address)
    }

    func isSameDisk(as other: MeetingMember) -> Bool {
        id == other.id && directory == other.directory
    }

    fileprivate init?(_ json: JSONValue?) {
        guard let json, let id = json["id"]?.index,
            let directory = json["directory"]?.text.flatMap({ UUID128($0) }),
            let host = json["host"]?.text, (1...255).contains(host.utf8.count),
            let port = json["port"]?.index.flatMap({ UInt16(exactly: $0) }),
            let address = json["address"]?.text, address.utf8.count <= 300
        else { return nil }
        self.init(
            id: BrokerID(id), directory: directory, quorum: QuorumAddress(host: host, port: port),
            address: address)
    }

    fileprivate var json: JSONValue {
        [
            "id": .integer(id.rawValue), "directory": .string("\(directory)"),
            "host": .string(quorum.host), "port": .integer(quorum.port),
            "address": .string(address),
        ]
    }
}

/// The content of `/cluster/id`: Kafka's fields, and under `apus` who belongs to the cluster.
package struct ClusterRecord: Equatable {
    /// More nodes are not recorded.
    private static let memberLimit = 1000

    var id: String
    /// The first voters. Empty in a record that was restored after ZooKeeper had lost it.
    var founders: [MeetingMember]
    /// Every node that may have the cluster on its disk, in the order of the ids.
    private(set) var members: [MeetingMember]

    package init(id: String, founders: [MeetingMember]) {
        (self.id, self.founders, members) = (id, founders, founders)
    }

    /// nil for anything that Apus did not write.
    package init?(_ data: Bytes) {
        func members(_ json: JSONValue?) -> [MeetingMember]? {
            guard let all = json?.elements, all.count <= Self.memberLimit else { return nil }
            let members = all.compactMap { MeetingMember($0) }
            return members.count == all.count ? members : nil
        }
        guard let json = try? JSONValue(data, limits: .guarded), let id = json["id"]?.text,
            (1...8192).contains(id.utf8.count), let founders = members(json["apus"]?["founders"]),
            let known = members(json["apus"]?["members"])
        else { return nil }
        (self.id, self.founders, self.members) = (id, founders, known)
    }

    /// With this member in place of the one that has its id.
    func with(_ member: MeetingMember) -> ClusterRecord {
        var record = self
        record.members = (members.filter { $0.id != member.id } + [member]).sorted { $0.id < $1.id }
        return record.members.count <= Self.memberLimit ? record : self
    }

    package var data: Bytes {
        let nodes: JSONValue = [
            "founders": .array(founders.map(\.json)), "members": .array(members.map(\.json)),
        ]
        let record: JSONValue = ["version": "1", "id": .string(id), "apus": nodes]
        return record.bytes(escaping: .ascii)
    }
}

/// The content of `/apus/nodes/ID`, which the process that has this id holds for as long as its session lasts.
struct NodeEntry: Equatable {
    var member: MeetingMember
    var process: UUID128
    /// nil while its log directories belong to no cluster.
    var clusterID: String?
    /// Of its session, in milliseconds.
    var timeout: Int64

    var data: Bytes {
        let entry: JSONValue = [
            "node": member.json, "process": .string("\(process)"), "cluster": .optional(clusterID),
            "timeout": .integer(timeout),
        ]
        return entry.bytes(escaping: .ascii)
    }
}

extension NodeEntry {
    init?(_ data: Bytes) {
        guard let json = try? JSONValue(data, limits: .guarded),
            let member = MeetingMember(json["node"]),
            let process = json["process"]?.text.flatMap({ UUID128($0) }),
            let timeout = json["timeout"]?.index, ZooKeeperSession.timeouts.contains(Int64(timeout))
        else { return nil }
        self.init(
            member: member, process: process, clusterID: json["cluster"]?.text,
            timeout: Int64(timeout))
    }
}
