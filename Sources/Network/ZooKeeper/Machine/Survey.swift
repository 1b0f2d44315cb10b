internal import ApusPrimitives

/// The znodes that are used, below a chroot.
struct MeetingPaths {
    /// Empty, or with a slash before each name.
    let chroot: String

    var record: String { chroot + "/cluster/id" }
    var nodes: String { chroot + "/apus/nodes" }
    var controller: String { chroot + "/controller" }
    /// Every Kafka cluster has it, and Apus never writes it.
    var controllerEpoch: String { chroot + "/controller_epoch" }
    /// Where Kafka and its old tools keep topics, SCRAM users and ACLs.
    var kafkaLists: [String] {
        ["/brokers/topics", "/config/users", "/kafka-acl"].map { chroot + $0 }
    }

    func node(_ id: BrokerID) -> String { "\(nodes)/\(id)" }
    func broker(_ id: BrokerID) -> String { "\(chroot)/brokers/ids/\(id)" }
}

/// What one round has read. The reads are not atomic, so each write that relies on them is conditional.
struct Survey {
    /// Entries of other nodes that are read in a round.
    private static let entryLimit = 256

    private let paths: MeetingPaths
    private var znodes: [String: Znode] = [:]
    /// Of the nodes that have an entry, in order.
    private(set) var ids: [BrokerID] = []
    private(set) var record: ClusterRecord?
    /// Those that could be read, in the order of the ids.
    private(set) var entries: [NodeEntry] = []

    init(_ paths: MeetingPaths) { self.paths = paths }

    subscript(path: String) -> Znode? { znodes[path] }

    func entry(of id: BrokerID) -> NodeEntry? { entries.first { $0.member.id == id } }

    func firstRequests(of node: BrokerID) -> [ZooKeeperRequest] {
        let others =
            [paths.controller, paths.broker(node), paths.controllerEpoch] + paths.kafkaLists
        return [.getData(paths.record), .getChildren(paths.nodes)] + others.map { .exists($0) }
    }

    func entryRequests(of node: BrokerID) -> [ZooKeeperRequest] {
        ids.enumerated().filter { $0.offset < Self.entryLimit || $0.element == node }
            .map { .getData(paths.node($0.element)) }
    }

    mutating func add(_ replies: [ZooKeeperReply], to requests: [ZooKeeperRequest]) {
        for (request, reply) in zip(requests, replies) {
            switch (request, reply) {
            case (.exists(let path), .node(let znode)): znodes[path] = znode
            case (.getData(let path), .node(let znode)):
                znodes[path] = znode
                if path == paths.record {
                    record = ClusterRecord(znode.data)
                } else if let entry = NodeEntry(znode.data), path == paths.node(entry.member.id) {
                    entries.append(entry)
                }
            case (_, .children(let names)):
                ids = Set(names.compactMap { Int32($0) }).sorted().map { BrokerID($0) }
            default: break
            }
        }
    }

    /// A znode with something of Kafka's in it, if there is one.
    var traceOfKafka: String? {
        if record == nil, znodes[paths.record] != nil { return paths.record }
        if znodes[paths.controllerEpoch] != nil { return paths.controllerEpoch }
        return paths.kafkaLists.first { znodes[$0]?.childCount ?? 0 > 0 }
    }
}
