package import ApusPrimitives
package import ApusWireProtocol

/// What a cluster says about itself at one moment, as far as the user may see it.
package struct ClusterFacts: Sendable {
    /// A voter or an observer of the metadata quorum.
    package struct QuorumMember: Sendable {
        package let id: BrokerID
        let sinceFetch: Int64?
        let hasFetched: Bool
        let unrecordedAddress: String?
        /// It lacks committed records, and has not had them all since the election or since it lost some.
        var isCatchingUp = false
        /// It is an observer that was a voter with another disk, and nobody has taken its place.
        var hasVacatedSeat = false

        /// - Parameters:
        ///   - sinceFetch: in milliseconds; nil if it is not known.
        ///   - unrecordedAddress: where a voter has moved, until the metadata log has that address.
        package init(
            _ id: BrokerID, hasFetched: Bool, sinceFetch: Int64?, unrecordedAddress: String? = nil
        ) {
            self.id = id
            self.hasFetched = hasFetched
            self.sinceFetch = sinceFetch
            self.unrecordedAddress = unrecordedAddress
        }
    }

    package struct Directory: Sendable {
        let broker: BrokerID
        let path: String
        package var isOffline = false
        package var freeBytes: Int64?
        package var totalBytes: Int64?
        /// Directories in it with committed records that a replica had to truncate.
        package var truncatedTails: [String] = []

        package init(_ path: String, of broker: BrokerID) {
            self.broker = broker
            self.path = path
        }
    }

    package var hasController = true
    /// Those that are not fenced.
    package var brokerCount = 1
    package var voters: [QuorumMember] = []
    package var observers: [QuorumMember] = []
    package var fencedBrokers: [BrokerID] = []
    /// Brokers that are not fenced and do not respond.
    package var unreachable: [(subject: String, sentence: String)] = []
    /// Brokers whose log directories the user may not describe.
    package var uncheckedBrokers: [BrokerID] = []
    package var directories: [Directory] = []
    /// From all brokers, so a group may have several.
    package var groupTroubles: [GroupTrouble] = []
    package var troubles: [(broker: BrokerID, troubles: [BrokerTrouble])] = []
    /// Partitions of the group and transaction coordinators that their leaders have not loaded.
    package var unloaded: [(broker: BrokerID, partition: TopicPartition)] = []
    /// How far each broker's clock is ahead of the asker's, in milliseconds.
    package var clocks: [(broker: BrokerID, ahead: ClosedRange<Int64>)] = []

    private var offline = AffectedPartitions()
    private var underReplicated = AffectedPartitions()
    private var unreplicated = AffectedPartitions()

    package init() {}

    /// Call it for each partition, topic by topic.
    package mutating func addPartition(
        of topic: String, hasLeader: Bool, replicas: Int, inSync: Int
    ) {
        if replicas == 1 { unreplicated.add(topic) }
        if !hasLeader {
            offline.add(topic)
        } else if inSync < replicas {
            underReplicated.add(topic)
        }
    }

    /// Causes come before their effects, and problems before warnings.
    package var findings: [Finding] {
        var found = controllerFindings + coordinatorFindings + brokerFindings + directoryFindings
        found += troubleFindings + clockFindings
        found += offline.findings("no leader", "without a leader")
        found += minimumFindings
        found += underReplicated.findings("under-replicated", "under-replicated")
        if brokerCount > 1 { found += unreplicated.singleReplicaFindings(brokers: brokerCount) }
        found += GroupTrouble.merged(groupTroubles).map(\.finding)
        return found.filter { $0.severity == .problem } + found.filter { $0.severity == .warning }
    }
}

/// Counts partitions in one state, and remembers their first few topics.
private struct AffectedPartitions {
    private static let topicLimit = 10

    private var count = 0
    private var topics: [String] = []
    private var hasMoreTopics = false

    mutating func add(_ topic: String) {
        count += 1
        if topics.last == topic { return }
        if topics.count < Self.topicLimit { topics.append(topic) } else { hasMoreTopics = true }
    }

    /// Only a warning: somebody may have chosen it.
    func singleReplicaFindings(brokers: Int) -> [Finding] {
        guard let first = topics.first else { return [] }
        let names = topics.joined(separator: ", ") + (hasMoreTopics ? " and more" : "")
        let sentence =
            "one disk holds the only replica of \(count) partition\(count == 1 ? "" : "s") of \(names); "
            + "add replicas with apus topic alter \(first) --replicas \(min(brokers, 3)) --execute"
        return [
            Finding(
                severity: .warning, label: "one replica", subject: "", sentence: sentence,
                topics: topics)
        ]
    }

    func findings(_ label: String, _ state: String) -> [Finding] {
        guard let first = topics.first else { return [] }
        let sentence =
            "\(count) partition\(count == 1 ? "" : "s") \(state); "
            + "start with apus topic describe \(first)"
        return [Finding(label: label, subject: "", sentence: sentence, topics: topics)]
    }
}
