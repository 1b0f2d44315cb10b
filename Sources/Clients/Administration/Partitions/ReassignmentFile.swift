package import ApusClient
internal import ApusJSONText
package import ApusPrimitives

/// A file as `kafka-reassign-partitions.sh` takes it:
///
///     {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [1, 2]}]}
///
/// `log_dirs` are passed over where they leave the choice to the broker ("any").
package enum ReassignmentFile {
    private static let largest = 1 << 28
    private static let limits = JSONLimits(bytes: largest, values: largest, isLenient: true)

    /// Replicas by partition.
    package static func read(
        _ path: String, _ files: any FileSystem
    ) throws(ClientError) -> [TopicPartition: [BrokerID]] {
        let content: JSONValue
        do {
            content = try JSONValue(
                parsing: try files.readText(path, limit: largest).string, limits: limits)
        } catch {
            throw .invalid("\(path): \(error)")
        }
        guard let entries = content["partitions"]?.elements else {
            throw .invalid(
                "\(path): a list of \"partitions\" is expected, as in Kafka's reassignment files")
        }
        var targets: [TopicPartition: [BrokerID]] = [:]
        for (number, entry) in entries.enumerated() {
            guard let topic = entry["topic"]?.text, let index = entry["partition"]?.index,
                let listed = entry["replicas"]?.elements, !listed.isEmpty
            else {
                throw .invalid(
                    "\(path): entry \(number + 1) lacks a topic, a partition or its replicas")
            }
            let replicas = listed.compactMap(\.index).map { BrokerID($0) }
            let id = TopicPartition(topic: topic, partition: PartitionIndex(index))
            guard replicas.count == listed.count else {
                throw .invalid("\(path): the replicas of \(id) must be broker ids")
            }
            guard Set(replicas).count == replicas.count else {
                throw .invalid("\(path): the replicas of \(id) list a broker twice")
            }
            let places = entry["log_dirs"]?.elements ?? []
            guard places.allSatisfy({ $0 == .string("any") }) else {
                throw .invalid(
                    "\(path): log_dirs of \(id): only \"any\" is supported")
            }
            guard targets.updateValue(replicas, forKey: id) == nil else {
                throw .invalid("\(path): partition \(id) is listed twice")
            }
        }
        return targets
    }
}
