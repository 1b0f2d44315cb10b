internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

// Requests as several clients of the simulator make them.

extension CreateTopicsRequest {
    /// Asks for one topic.
    init(
        _ name: String, partitions: Int, replicas: Int = 1, configuration: [(String, String)] = []
    ) {
        var topic = CreatableTopic()
        topic.name = name
        topic.numPartitions = Int32(partitions)
        topic.replicationFactor = Int16(replicas)
        topic.configs = configuration.map { name, value in
            var entry = CreatableTopicConfig()
            entry.name = name
            entry.value = value
            return entry
        }
        self.init()
        timeoutMs = 10_000
        topics = [topic]
    }
}

extension DeleteTopicsRequest {
    /// Deletes one topic, by its name.
    init(_ name: String) {
        self.init()
        topicNames = [name]
        timeoutMs = 10_000
    }
}

extension AlterPartitionReassignmentsRequest {
    /// The same replicas for each of some partitions.
    init(_ name: String, _ partitions: [Int32], replicas: [Int32]) {
        var topic = ReassignableTopic()
        topic.name = name
        topic.partitions = partitions.map { index in
            var partition = ReassignablePartition()
            (partition.partitionIndex, partition.replicas) = (index, replicas)
            return partition
        }
        self.init()
        topics = [topic]
    }
}

extension ProduceRequest {
    /// The same records for each of some partitions, to be acknowledged by all replicas.
    init(_ records: Bytes, to name: String, partitions: Range<Int32> = 0..<1) {
        var topic = TopicProduceData()
        topic.name = name
        topic.partitionData = partitions.map { index in
            var data = PartitionProduceData()
            data.index = index
            data.records = .bytes(records)
            return data
        }
        self.init()
        acks = -1
        timeoutMs = 10_000
        topicData = [topic]
    }
}

extension RecordBatchBuilder {
    /// A batch of records that have a value and perhaps a key.
    static func batch(_ records: [(key: Bytes?, value: Bytes)], at time: Timestamp) -> Bytes {
        var builder = RecordBatchBuilder()
        for record in records {
            builder.append(timestamp: time, key: record.key, value: record.value)
        }
        return builder.buildUncompressed()
    }

    /// Without compression nothing can fail.
    consuming func buildUncompressed() -> Bytes {
        do throws(CompressionError) {
            return try build()
        } catch {
            preconditionFailure("an uncompressed batch cannot be built: \(error)")
        }
    }
}
