internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

extension CreateTopicsRequest {
    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: CreateTopicsResponse, before _: MetadataImage
    ) {
        var created: Set<ExactString> = []
        for result in response.topics {
            // Before version 5 a response does not say them.
            let partitions = result.numPartitions > 0 ? "\(result.numPartitions)" : nil
            changes.add(
                AuditChange(
                    "create", "topic", result.name, key: partitions.map { _ in "partitions" },
                    to: partitions),
                code: result.errorCode)
            if result.errorCode == 0 { created.insert(result.name.exact) }
        }
        for topic in topics where created.contains(topic.name.exact) {
            for setting in topic.configs {
                let owner = SettingOwner(type: ConfigResourceType.topic.rawValue, name: topic.name)
                changes.add(
                    owner.change("set", setting.name, from: nil, to: setting.value), code: 0)
            }
        }
    }
}

extension DeleteTopicsRequest {
    func list(
        into changes: inout AuditChanges, _ response: DeleteTopicsResponse,
        before image: MetadataImage
    ) {
        for result in response.responses {
            let name = result.name ?? image.topic(result.topicId)?.name ?? "\(result.topicId)"
            changes.add(AuditChange("delete", "topic", name), code: result.errorCode)
        }
    }
}

extension CreatePartitionsRequest {
    var isChange: Bool { !validateOnly }

    func list(
        into changes: inout AuditChanges, _ response: CreatePartitionsResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes()
        for result in response.results { codes[result.name] = result.errorCode }
        for topic in topics {
            let old = image.topic(named: topic.name).map { "\($0.partitions.count)" }
            changes.add(
                AuditChange(
                    "set", "topic", topic.name, key: "partitions", from: old, to: "\(topic.count)"),
                code: codes[topic.name])
        }
    }
}

extension DeleteRecordsRequest {
    func list(
        into changes: inout AuditChanges, _ response: DeleteRecordsResponse, before _: MetadataImage
    ) {
        for topic in response.topics {
            for result in topic.partitions {
                changes.add(
                    AuditChange(
                        "delete-records", "topic", topic.name, partition: result.partitionIndex,
                        key: "start offset",
                        to: result.lowWatermark < 0 ? nil : "\(result.lowWatermark)"),
                    code: result.errorCode)
            }
        }
    }
}

extension ElectLeadersRequest {
    func list(
        into changes: inout AuditChanges, _ response: ElectLeadersResponse,
        before image: MetadataImage
    ) {
        let action = electionType == 0 ? "elect-preferred" : "elect-unclean"
        if response.replicaElectionResults.isEmpty, response.errorCode != 0 {
            changes.add(AuditChange(action, "cluster", nil), code: response.errorCode)
        }
        for topic in response.replicaElectionResults {
            for result in topic.partitionResult {
                let old = image.partition(result.partitionId, of: topic.topic).map {
                    "\($0.leader)"
                }
                changes.add(
                    AuditChange(
                        action, "topic", topic.topic, partition: result.partitionId, key: "leader",
                        from: old),
                    code: result.errorCode)
            }
        }
    }
}

extension AlterPartitionReassignmentsRequest {
    func list(
        into changes: inout AuditChanges, _ response: AlterPartitionReassignmentsResponse,
        before image: MetadataImage
    ) {
        var codes = ResultCodes(general: response.errorCode)
        for topic in response.responses {
            for result in topic.partitions {
                codes[topic.name, result.partitionIndex] = result.errorCode
            }
        }
        func text(_ brokers: [Int32]) -> String {
            brokers.prefix(256).map { "\($0)" }.joined(separator: ",")
        }
        for topic in topics {
            for part in topic.partitions {
                let old = image.partition(part.partitionIndex, of: topic.name)?.replicas.map(
                    \.rawValue)
                changes.add(
                    AuditChange(
                        part.replicas == nil ? "cancel-reassignment" : "reassign", "topic",
                        topic.name,
                        partition: part.partitionIndex, key: "replicas", from: old.map(text),
                        to: part.replicas.map(text)),
                    code: codes[topic.name, part.partitionIndex])
            }
        }
    }
}

extension AlterReplicaLogDirsRequest {
    func list(
        into changes: inout AuditChanges, _ response: AlterReplicaLogDirsResponse,
        before _: MetadataImage
    ) {
        var codes = ResultCodes()
        for topic in response.results {
            for result in topic.partitions {
                codes[topic.topicName, result.partitionIndex] = result.errorCode
            }
        }
        for directory in dirs {
            for topic in directory.topics {
                for index in topic.partitions {
                    changes.add(
                        AuditChange(
                            "move", "topic", topic.name, partition: index, key: "directory",
                            to: directory.path),
                        code: codes[topic.name, index])
                }
            }
        }
    }
}

/// An operator ends a transaction that hangs (KIP-664).
extension WriteTxnMarkersRequest {
    static var isSentBetweenBrokers: Bool { true }

    func list(
        into changes: inout AuditChanges, _ response: WriteTxnMarkersResponse,
        before _: MetadataImage
    ) {
        let committing = Set(markers.filter(\.transactionResult).map(\.producerId))
        for marker in response.markers {
            let action =
                committing.contains(marker.producerId) ? "commit-transaction" : "abort-transaction"
            for topic in marker.topics {
                for result in topic.partitions {
                    changes.add(
                        AuditChange(
                            action, "producer", "\(marker.producerId)", topic: topic.name,
                            partition: result.partitionIndex),
                        code: result.errorCode)
                }
            }
        }
    }
}

extension MetadataImage {
    fileprivate func partition(_ index: Int32, of name: String) -> PartitionImage? {
        guard let topic = topic(named: name), topic.hasPartition(index) else { return nil }
        return topic[PartitionIndex(index)]
    }
}
