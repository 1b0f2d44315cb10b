package import ApusPrimitives
package import ApusWireProtocol

/// One log directory of one broker.
package struct LogDirectoryUse: Sendable {
    package let broker: BrokerID
    package let path: String
    package let isOffline: Bool
    /// nil if the broker does not tell.
    package let freeBytes: Int64?
    /// The bytes of each replica in it.
    package let sizes: [TopicPartition: Int64]
    /// The bytes of those with archived records, in the bucket and on the disk together. No record counts twice.
    package var sizesWithArchives: [TopicPartition: Int64] = [:]
}

/// What one broker says of its log directories and of itself.
package struct StorageReport: Sendable {
    package let broker: BrokerID
    package let response: DescribeLogDirsResponse

    package var directories: [LogDirectoryUse] {
        response.results.map { LogDirectoryUse($0, of: broker) }
    }
}

extension Admin {
    /// The log directories of all brokers, and why some could not be asked.
    package func logDirectories() async throws -> (
        elements: [LogDirectoryUse], failures: [ClientError]
    ) {
        let (reports, failures) = try await storageReports()
        return (reports.flatMap(\.directories), failures)
    }

    /// As `logDirectories`, by broker.
    package func storageReports() async throws -> (
        elements: [StorageReport], failures: [ClientError]
    ) {
        let deadline = deadline
        return try await askBrokers { share in
            var request = DescribeLogDirsRequest()
            request.topics = nil
            let response = try await share.connection.call(request, by: deadline)
            try ClientError.check(
                response.errorCode, "the log directories of broker \(share.broker)")
            return .success([StorageReport(broker: share.broker, response: response)])
        }
    }

    /// Deletes the records before an offset of each partition. Returns where each begins now.
    package func deleteRecords(before offsets: [TopicPartition: Offset]) async throws
        -> [TopicPartition: Outcome<Offset?>]
    {
        let deadline = deadline
        return try await cluster.askLeaders(of: offsets.keys.sorted(), by: deadline) { share in
            var request = DeleteRecordsRequest()
            request.timeoutMs = cluster.requestTimeout(by: deadline)
            request.topics = share.keys.byTopic(\.topic).map { name, partitions in
                var topic = DeleteRecordsRequest.DeleteRecordsTopic()
                topic.name = name
                topic.partitions = partitions.map { partition in
                    var part = DeleteRecordsRequest.DeleteRecordsPartition()
                    part.partitionIndex = partition.partition.rawValue
                    part.offset = offsets[partition]?.rawValue ?? 0
                    return part
                }
                return topic
            }
            var starts: [TopicPartition: Outcome<Offset?>] = [:]
            for topic in try await share.connection.call(request, by: deadline).topics {
                for part in topic.partitions {
                    let id = TopicPartition(
                        topic: topic.name, partition: PartitionIndex(part.partitionIndex))
                    let error = ClientError(part.errorCode, "partition \(id)")
                    starts[id] = error.map { .failure($0) } ?? .success(Offset(part.lowWatermark))
                }
            }
            return starts
        }
    }
}

extension LogDirectoryUse {
    fileprivate init(_ result: DescribeLogDirsResponse.DescribeLogDirsResult, of broker: BrokerID) {
        var sizes: [TopicPartition: Int64] = [:]
        var withArchives = sizes
        for topic in result.topics {
            for part in topic.partitions {
                let index = PartitionIndex(part.partitionIndex)
                let id = TopicPartition(topic: topic.name, partition: index)
                (sizes[id], withArchives[id]) = (part.partitionSize, part.sizeWithArchive)
            }
        }
        self.init(
            broker: broker, path: result.logDir, isOffline: result.errorCode != 0,
            freeBytes: result.usableBytes < 0 ? nil : result.usableBytes, sizes: sizes,
            sizesWithArchives: withArchives)
    }
}
