import ApusCoordination
import ApusMetadata
import ApusPrimitives
import ApusWireProtocol
import Testing

@Suite("Elections that compare logs") struct LogComparisonTests {
    private static let partition = TopicPartition(topic: "t", partition: PartitionIndex(0))

    private func cluster(_ replicas: [Int32]) throws -> Scenario {
        let feature = FeatureLevel(
            name: "eligible.leader.replicas.version", level: 1)
        var cluster = try Scenario(
            brokers: 3, settings: ControllerSettings(initialFeatures: [feature]))
        cluster.create(
            Scenario.topic(
                "t", assignments: [(0, replicas)], settings: [("min.insync.replicas", "2")]))
        return cluster
    }

    /// The brokers restart uncleanly, in order, so the last one led last.
    private func afterPowerLoss(of replicas: [Int32] = [0, 1, 2]) throws -> Scenario {
        var cluster = try cluster(replicas)
        for id in replicas { try cluster.fence(broker: id) }
        for id in replicas { try cluster.start(broker: id, incarnation: 2) }
        return cluster
    }

    /// - Parameter ends: rank and end offset, from broker 0 on.
    private func compared(_ cluster: Scenario, _ ends: [(Int32, Int64)]) throws -> [LogComparison] {
        var comparison = try #require(cluster.machine.pendingElections.ready.first)
        for (id, end) in zip(Int32(0)..., ends) {
            comparison.ends[BrokerID(id)] = ReplicaLogEnd(
                rank: LeaderEpoch(end.0), offset: Offset(end.1))
        }
        return [comparison]
    }

    private func unregister(_ id: Int32, _ cluster: inout Scenario) {
        var request = UnregisterBrokerRequest()
        request.brokerId = id
        cluster.commit(cluster.machine.unregisterBroker(request))
    }

    @Test(
        "the rank counts first, then the end offset, then the assignment order",
        arguments: [
            ([(0, 900), (1, 10), (0, 5)], 1), ([(1, 5), (1, 4), (1, 6)], 2),
            ([(-1, 0), (0, 3), (0, 3)], 1),
        ] as [([(Int32, Int64)], Int32)])
    func order(ends: [(Int32, Int64)], best: Int32) throws {
        var cluster = try afterPowerLoss()
        cluster.commit(cluster.machine.electBest(after: try compared(cluster, ends)))
        #expect(try cluster.partition("t").leader == BrokerID(best))
        #expect(try cluster.partition("t").isr == [BrokerID(best)])
        #expect(try cluster.imageOfReader() == cluster.image)
    }

    @Test("nobody is elected while an end is missing, or is from before a restart")
    func incomplete() throws {
        var cluster = try afterPowerLoss()
        let two = try compared(cluster, [(0, 1), (0, 2)])
        #expect(cluster.machine.electBest(after: two).records.isEmpty)
        let all = try compared(cluster, [(0, 1), (0, 2), (0, 3)])
        try cluster.start(broker: 2, incarnation: 3)
        #expect(cluster.machine.electBest(after: all).records.isEmpty)
    }

    @Test("an unregistered broker is waited for only if it led last", arguments: [0, 2] as [Int32])
    func unregistered(id: Int32) throws {
        var cluster = try afterPowerLoss()
        try cluster.fence(broker: id)
        #expect(cluster.machine.pendingElections.waiting == [Self.partition])
        unregister(id, &cluster)
        #expect(cluster.machine.pendingElections.ready.count == (id == 2 ? 0 : 1))
    }

    /// A last epoch, an end offset, and the high watermark of a synced replica.
    typealias Report = (epoch: Int32, end: Int64, synced: Int64?)

    /// All lose their power, and broker 2 stays down. Only 1 left the in-sync set when it became too small.
    private func leader(of reports: [Report], minimum: String = "2") throws -> Int32 {
        var cluster = try cluster([0, 1, 2])
        #expect(cluster.alter(2, "t", [("min.insync.replicas", 0, minimum)]) == 0)
        for id: Int32 in [0, 1] { try cluster.start(broker: id, incarnation: 2) }
        try cluster.fence(broker: 2)
        var comparisons = cluster.machine.pendingElections.partial
        for place in comparisons.indices {
            for (id, report) in zip(Int32(0)..., reports) {
                comparisons[place].ends[BrokerID(id)] = ReplicaLogEnd(
                    rank: LeaderEpoch(report.epoch), offset: Offset(report.end))
                comparisons[place].syncedHighWatermarks[BrokerID(id)] = report.synced.map {
                    Offset($0)
                }
            }
        }
        cluster.commit(cluster.machine.electBest(after: comparisons))
        #expect(try cluster.partition("t").leaderRecoveryState == .recovered)
        #expect(try cluster.imageOfReader() == cluster.image)
        return try cluster.partition("t").leader.rawValue
    }

    @Test("a replica leads beside one that is down only if it is certain to have all records")
    func synced() throws {
        #expect(try leader(of: [(0, 8, 5), (0, 9, 5)]) == 1)
        #expect(try leader(of: [(0, 8, 5), (1, 9, 5)]) == 1)
        // The longer log continues the certain one.
        #expect(try leader(of: [(0, 9, 5), (0, 8, 5)]) == 0)
        // It may have diverged from it.
        #expect(try leader(of: [(1, 9, 5), (0, 8, 5)]) == -1)
        // One of the two is not synced, has not responded, or lacks committed records.
        #expect(try leader(of: [(0, 9, 5), (0, 9, nil)]) == -1)
        #expect(try leader(of: [(0, 9, nil), (0, 9, 5)]) == -1)
        #expect(try leader(of: [(0, 9, 5)]) == -1)
        #expect(try leader(of: [(0, 9, 7), (0, 6, 5)]) == -1)
        #expect(try leader(of: [(0, 6, 5), (0, 9, 7)]) == -1)
        // The third may have committed alone.
        #expect(try leader(of: [(0, 9, 5), (0, 9, 5)], minimum: "1") == -1)
    }

    @Test("an only replica leads as soon as it is back")
    func onlyReplica() throws {
        #expect(try afterPowerLoss(of: [1]).partition("t").leader == BrokerID(1))
    }

    @Test("an unclean election takes the named replica, if that is live")
    func named() throws {
        var cluster = try afterPowerLoss()
        try cluster.fence(broker: 2)
        func elect(_ leader: Int32?) -> Int16? {
            var request = ElectLeadersRequest()
            (request.electionType, request.topicPartitions) = (1, nil)
            request.namedLeaders = leader.map { [Self.partition: BrokerID($0)] }
            let response = cluster.commit(cluster.machine.electLeaders(request))
            #expect(response.followsNamedLeaders == (leader != nil))
            return response.replicaElectionResults.first?.partitionResult.first?.errorCode
        }
        for leader in [nil, 2, 9] as [Int32?] {
            #expect(elect(leader) == ErrorCode.eligibleLeadersNotAvailable.rawValue)
        }
        #expect(elect(1) == 0)
        #expect(try cluster.partition("t").leader == BrokerID(1))
    }

    @Test("a reassignment that is cancelled too late compares the original replicas")
    func cancelled() throws {
        var cluster = try cluster([0, 1])
        cluster.alter(2, "t", [("min.insync.replicas", 0, "1"), (FewSettings.unclean, 0, "true")])
        try cluster.start(broker: 3)
        cluster.reassign("t", [(0, [2, 3])])
        #expect(cluster.join(2, "t") == 0)
        for id: Int32 in [0, 1] { try cluster.start(broker: id, incarnation: 2) }
        #expect(cluster.reassign("t", [(0, nil)]) == [0])
        #expect(try cluster.partition("t").leader == .none)
        cluster.commit(cluster.machine.electBest(after: try compared(cluster, [(0, 1), (0, 2)])))
        #expect(try cluster.partition("t").leader == BrokerID(1))
    }

    @Test("a replica that is being added does not become eligible while the leader commits alone")
    func growth() throws {
        var cluster = try cluster([0])
        cluster.reassign("t", [(0, [0, 1, 2])])
        #expect(cluster.join(1, "t") == 0)
        try cluster.fence(broker: 1)
        #expect(try cluster.partition("t").eligibleLeaderReplicas.isEmpty)
    }

    @Test("a Kafka broker, which reports the current epoch, is asked for its newest record too")
    func kafkaBroker() throws {
        var query = LogEndQuery([Self.partition: LeaderEpoch(7)])
        for (time, offset, epoch) in [(-1, 445, 7), (-3, 440, 5)] as [(Int64, Int64, Int32)] {
            let request = try #require(query.nextRequest)
            #expect(request.replicaId == -2 && query.ends.isEmpty)
            let asked = try #require(request.topics.first?.partitions.first)
            #expect(asked.timestamp == time && asked.currentLeaderEpoch == 7)
            var result = ListOffsetsResponse.ListOffsetsPartitionResponse()
            (result.offset, result.leaderEpoch) = (offset, epoch)
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            (topic.name, topic.partitions) = ("t", [result])
            var response = ListOffsetsResponse()
            response.topics = [topic]
            query.receive(response)
        }
        #expect(query.nextRequest == nil)
        let end = ReplicaLogEnd(rank: LeaderEpoch(5), offset: Offset(445))
        #expect(query.ends == [Self.partition: end])
    }
}
