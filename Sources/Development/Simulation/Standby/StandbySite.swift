internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// One of the two clusters of a `StandbySeed`, and what its disks have.
struct StandbySite {
    let name: String
    let nodes: [SimulatedNode]

    var servers: String { nodes.map(\.endpoint.description).joined(separator: ",") }
    var state: StandbyState? { nodes.image?.standby?.state }

    /// The log of the partition's leader.
    func log(_ topic: String, _ index: Int) -> StoredLog {
        let leader = nodes.image?.topic(named: topic)?.leader(of: PartitionIndex(Int32(index)))
        let node = nodes.first { Int32($0.id) == leader?.rawValue } ?? nodes[0]
        return StoredLog(of: "\(topic)-\(index)", on: node.content)
    }

    /// The logs of all its replicas.
    func logs(_ topic: String, _ index: Int) -> [StoredLog] {
        nodes.map { StoredLog(of: "\(topic)-\(index)", on: $0.content) }
    }

    /// The batches that any node has set aside of the partition.
    func setAside(_ topic: String, _ index: Int) -> Set<StoredLog.Batch> {
        let prefix = "\(ClusterScene.allDirectories[0])/\(topic)-\(index)."
        return Set(
            nodes.map(\.content).flatMap { disk in
                disk.paths.filter { $0.hasPrefix(prefix) && $0.hasSuffix(".log") }.flatMap {
                    StoredLog.Batch.all(in: Bytes(disk.content($0) ?? []))
                }
            })
    }

    /// Why the site is not well; nil if it is.
    var problem: String? {
        guard nodes.allSatisfy(\.isUp), let image = nodes.image else { return "\(name) is up" }
        let isInSync = image.topicsByName.flatMap(\.partitions).allSatisfy {
            $0.isr.count == $0.replicas.count && $0.leader != .none
        }
        return isInSync ? nil : "the replicas of \(name) are in sync"
    }
}

extension StoredLog {
    /// The offsets and values of the records that a reader of committed ones gets, and of those after an open transaction.
    var committedValues: [(offset: Int64, value: String)] {
        var (found, open): ([(offset: Int64, value: String)], [ProducerID: [(Int64, String)]]) = (
            [], [:]
        )
        var batches = RecordBatches(Bytes(content))
        while let batch = try? batches.next(),
            var records = try? batch.records(decompressionLimit: 1 << 20)
        {
            let producer = batch.header.producerID
            if batch.header.attributes.isControl {
                let ended = open.removeValue(forKey: producer) ?? []
                if (try? TransactionMarker(in: batch))?.result == .commit { found += ended }
                continue
            }
            while let record = try? records.next() {
                let entry = (
                    record.offset.rawValue,
                    String(decoding: record.value?.array ?? [], as: UTF8.self)
                )
                if batch.header.attributes.isTransactional {
                    open[producer, default: []].append(entry)
                } else {
                    found.append(entry)
                }
            }
        }
        return found
    }
}
