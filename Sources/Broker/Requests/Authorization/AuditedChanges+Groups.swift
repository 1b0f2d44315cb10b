internal import ApusAudit
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusWireProtocol

/// A tool resets offsets with a commit that names no member. A consumer that assigns its partitions itself sends the same
/// request, and `CommitWatch` tells them apart.
extension OffsetCommitRequest {
    var isChange: Bool { generationIdOrMemberEpoch < 0 && memberId.isEmpty }

    var commit: OffsetCommitRequest? { self }

    func list(
        into changes: inout AuditChanges, _ response: OffsetCommitResponse,
        before image: MetadataImage
    ) {
        func name(_ name: String, _ id: UUID128) -> String {
            name.isEmpty ? image.topic(id)?.name ?? "\(id)" : name
        }
        var codes = ResultCodes()
        for topic in response.topics {
            for result in topic.partitions {
                codes[name(topic.name, topic.topicId), result.partitionIndex] = result.errorCode
            }
        }
        for topic in topics {
            let name = name(topic.name, topic.topicId)
            for part in topic.partitions {
                changes.add(
                    AuditChange(
                        "set-offset", "group", groupId, topic: name, partition: part.partitionIndex,
                        to: "\(part.committedOffset)"),
                    code: codes[name, part.partitionIndex])
            }
        }
    }
}

extension OffsetDeleteRequest {
    func list(
        into changes: inout AuditChanges, _ response: OffsetDeleteResponse, before _: MetadataImage
    ) {
        var codes = ResultCodes(general: response.errorCode)
        for topic in response.topics {
            for result in topic.partitions {
                codes[topic.name, result.partitionIndex] = result.errorCode
            }
        }
        for topic in topics {
            for part in topic.partitions {
                changes.add(
                    AuditChange(
                        "delete-offset", "group", groupId, topic: topic.name,
                        partition: part.partitionIndex),
                    code: codes[topic.name, part.partitionIndex])
            }
        }
    }
}

extension DeleteGroupsRequest {
    func list(
        into changes: inout AuditChanges, _ response: DeleteGroupsResponse, before _: MetadataImage
    ) {
        for result in response.results {
            changes.add(AuditChange("delete", "group", result.groupId), code: result.errorCode)
        }
    }
}

extension AlterShareGroupOffsetsRequest {
    func list(
        into changes: inout AuditChanges, _ response: AlterShareGroupOffsetsResponse,
        before _: MetadataImage
    ) {
        var codes = ResultCodes(general: response.errorCode)
        for topic in response.responses {
            for result in topic.partitions {
                codes[topic.topicName, result.partitionIndex] = result.errorCode
            }
        }
        for topic in topics {
            for part in topic.partitions {
                changes.add(
                    AuditChange(
                        "set-offset", "group", groupId, topic: topic.topicName,
                        partition: part.partitionIndex, to: "\(part.startOffset)"),
                    code: codes[topic.topicName, part.partitionIndex])
            }
        }
    }
}

extension DeleteShareGroupOffsetsRequest {
    func list(
        into changes: inout AuditChanges, _ response: DeleteShareGroupOffsetsResponse,
        before _: MetadataImage
    ) {
        var codes = ResultCodes(general: response.errorCode)
        for result in response.responses { codes[result.topicName] = result.errorCode }
        for topic in topics {
            changes.add(
                AuditChange("delete-offset", "group", groupId, topic: topic.topicName),
                code: codes[topic.topicName])
        }
    }
}

extension ResendShareRecordsRequest {
    func list(
        into changes: inout AuditChanges, _ response: ResendShareRecordsResponse,
        before _: MetadataImage
    ) {
        let verb = action == ResendAction.discardKept.rawValue ? "discard" : "resend"
        changes.add(
            AuditChange(
                "\(verb)-records", "group", groupId, topic: topic, partition: partition,
                key: "count", to: "\(response.count)"),
            code: response.errorCode)
    }
}
