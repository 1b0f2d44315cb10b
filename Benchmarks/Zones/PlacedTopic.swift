internal import ApusPrimitives
internal import ApusWireProtocol

/// A new topic whose replicas are on the first nodes. Node 0 leads every partition.
struct PlacedTopic {
    let name: String
    let leader: Served
    private let partitions: Range<Int32>
    private var replicas: Int32
    private let client: KafkaClient

    init(_ name: String, on cluster: ThreeNodes, partitions: Int32 = 1, replicas: Int32)
        throws(BenchmarkFailed)
    {
        (self.name, self.partitions, self.replicas) = (name, 0..<partitions, replicas)
        leader = cluster.nodes[0]
        client = KafkaClient(socket: try leader.connect())
        var topic = CreateTopicsRequest.CreatableTopic()
        (topic.name, topic.numPartitions, topic.replicationFactor) = (name, -1, -1)
        topic.assignments = self.partitions.map { index in
            var assignment = CreateTopicsRequest.CreatableReplicaAssignment()
            (assignment.partitionIndex, assignment.brokerIds) = (index, Array(0..<replicas))
            return assignment
        }
        var request = CreateTopicsRequest()
        request.topics = [topic]
        let response = try client.call(request, version: 5)
        guard response.topics.first?.errorCode == 0 else {
            throw BenchmarkFailed("\(name) was not created: \(response)")
        }
        try waitUntilInSync()
    }

    /// Spreads about so many bytes over the partitions, with acks=1. Returns the exact number.
    func fill(bytes: Int, batchBytes: Int) throws(BenchmarkFailed) -> Int {
        let batches = max(bytes / partitions.count / batchBytes, 2)
        return try partitions.map { (index) throws(BenchmarkFailed) in
            // A loader starts with one batch.
            let loader = try TopicLoader(
                leader, topic: name, partition: index, batchBytes: batchBytes)
            try loader.load(batches: batches - 1)
            return batches * loader.batch.count
        }.reduce(0, +)
    }

    /// Starts a reassignment that adds the next node to every partition.
    mutating func addReplica() throws(BenchmarkFailed) {
        replicas += 1
        var topic = AlterPartitionReassignmentsRequest.ReassignableTopic()
        topic.name = name
        topic.partitions = partitions.map { index in
            var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
            (partition.partitionIndex, partition.replicas) = (index, Array(0..<replicas))
            return partition
        }
        var request = AlterPartitionReassignmentsRequest()
        request.topics = [topic]
        let response = try client.call(request, version: 0)
        guard response.errorCode == 0,
            response.responses.flatMap(\.partitions).allSatisfy({ $0.errorCode == 0 })
        else { throw BenchmarkFailed("\(name) was not reassigned: \(response)") }
    }

    func isInSync() throws(BenchmarkFailed) -> Bool {
        var request = MetadataRequest()
        request.topics = nil
        let topic = try client.call(request, version: 9).topics.first { $0.name == name }
        return topic?.partitions.count { $0.isrNodes.count == replicas } == partitions.count
    }

    /// Throws if a follower has left the ISR, since acks=all then no longer waits for it.
    func checkInSync() throws(BenchmarkFailed) {
        guard try isInSync() else { throw BenchmarkFailed("a follower of \(name) left the ISR") }
    }

    func waitUntilInSync() throws(BenchmarkFailed) {
        let deadline = monotonicSeconds() + 120
        while try !isInSync() {
            if monotonicSeconds() > deadline { throw BenchmarkFailed("\(name) is not in sync") }
            pause(milliseconds: 5)
        }
    }
}
