package import ApusPrimitives
package import ApusWireProtocol

/// One request of a health survey, and what its response adds to the facts. The caller sends it.
package struct HealthQuestion<Request: RequestMessage>: Sendable {
    package let request: Request
    /// For a caller that does not negotiate versions. Every broker of Apus has it.
    package let version: Int16
    /// Call it as soon as the response arrives, or with nil if the broker does not respond.
    package let record: @Sendable (Request.Response?, inout ClusterFacts) -> Void
}

/// The questions of a health survey, besides those of `CoordinatorProbe`.
package enum HealthSurvey {
    /// For any broker.
    package static var quorum: HealthQuestion<DescribeQuorumRequest> {
        var request = DescribeQuorumRequest()
        request.topics = [.init()]
        request.topics[0].topicName = "__cluster_metadata"
        request.topics[0].partitions = [.init()]
        return HealthQuestion(request: request, version: 2) { response, facts in
            if let response { facts.addQuorum(response) } else { facts.hasController = false }
        }
    }

    /// For any broker.
    package static var fencedBrokers: HealthQuestion<DescribeClusterRequest> {
        var request = DescribeClusterRequest()
        request.includeFencedBrokers = true
        return HealthQuestion(request: request, version: 2) { response, facts in
            for broker in response?.brokers ?? [] where broker.isFenced {
                facts.fencedBrokers.append(BrokerID(broker.brokerId))
            }
        }
    }

    /// Without the sizes of replicas.
    package static func directories(of broker: BrokerID) -> HealthQuestion<DescribeLogDirsRequest> {
        var request = DescribeLogDirsRequest()
        request.topics = []
        return HealthQuestion(request: request, version: 4) { response, facts in
            guard let response else {
                let sentence = "broker \(broker) does not respond; check that it is running"
                return facts.unreachable.append(("Broker \(broker)", sentence))
            }
            facts.addDirectories(response, of: broker)
        }
    }

    /// Send it at once: the broker reads its clock between now and the response. Kafka does not tell its time.
    package static func clock(of broker: BrokerID, against own: any Clock) -> HealthQuestion<
        ApiVersionsRequest
    > {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", "0")
        request.includeWallClock = true
        let before = own.wall().rawValue
        return HealthQuestion(request: request, version: 3) { response, facts in
            guard let theirs = response?.wallClockMs, (0..<Int64.max / 2).contains(theirs) else {
                return
            }
            let after = max(before, own.wall().rawValue)
            facts.clocks.append((broker, theirs - after...theirs - before))
        }
    }

    /// For each broker. Kafka responds without any troubles.
    package static var groupTroubles: HealthQuestion<ListGroupsRequest> {
        var request = ListGroupsRequest()
        (request.includeTroubles, request.typesFilter) = (true, ["share"])
        return HealthQuestion(request: request, version: 5) { response, facts in
            facts.groupTroubles += response.map { GroupTrouble.all(in: $0) } ?? []
        }
    }
}
