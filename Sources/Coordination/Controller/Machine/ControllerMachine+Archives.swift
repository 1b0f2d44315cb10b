internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
package import ApusWireProtocol

/// The heads of archives. The controller never touches the bucket: it orders heads with elections, so a
/// new leader knows every upload that counts, and those of a deposed leader never do.
extension ControllerMachine {
    /// Changes heads as their partitions' leaders ask, each for itself. A repeated request succeeds.
    package func alterArchives(_ request: AlterArchivesRequest) -> Decision<AlterArchivesResponse> {
        let sender = BrokerID(request.brokerId)
        guard image.broker(sender)?.epoch.rawValue == request.brokerEpoch else {
            return Decision(.error(.staleBrokerEpoch))
        }
        guard request.changes.count <= Self.recordLimit else {
            return Decision(.error(.policyViolation))
        }
        var records: [MetadataRecord] = []
        var decided: [TopicID: [PartitionIndex: ArchiveHead]] = [:]
        var response = AlterArchivesResponse()
        for change in request.changes {
            let index = PartitionIndex(change.partitionIndex)
            do throws(Refusal) {
                let stored = try archive(of: change, for: sender).head(of: index)
                let before = decided[change.topicId]?[index] ?? stored
                let after = try head(before, after: change)
                if after != before {
                    decided[change.topicId, default: [:]][index] = after
                    records.append(.archiveHead(.init(after, of: change.topicId, index)))
                }
                response.errorCodes.append(ErrorCode.noError.rawValue)
            } catch {
                response.errorCodes.append(error.code.rawValue)
            }
        }
        return Decision(response, records: records, isAtomic: false)
    }

    /// The topic's archive, if the change is for it and the sender leads the partition.
    ///
    /// A repair changes no record and needs the next version, so a follower may make it too.
    private func archive(
        of change: AlterArchivesRequest.Change, for sender: BrokerID
    ) throws(Refusal) -> TopicArchive {
        guard let topic = image.topic(change.topicId) else {
            throw Refusal(.unknownTopicId, "No topic has the id \(change.topicId).")
        }
        guard let partition = topic[PartitionIndex(change.partitionIndex)] else {
            throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
        }
        guard let archive = topic.archive, archive.id == change.archiveId else {
            throw Refusal(.invalidUpdateVersion, "The archive has been dropped.")
        }
        if change.action == ArchiveAction.repair.rawValue, partition.replicas.contains(sender) {
            return archive
        }
        guard partition.leader == sender, partition.leaderEpoch.rawValue == change.leaderEpoch
        else { throw Refusal(.fencedLeaderEpoch, "The sender does not lead in this epoch.") }
        return archive
    }

    private func head(
        _ before: ArchiveHead?, after change: AlterArchivesRequest.Change
    ) throws(Refusal) -> ArchiveHead {
        var asked = change.head
        // A Trim without a measurement has none.
        asked.version = max(asked.version, 0)
        guard let action = ArchiveAction(rawValue: change.action), asked.isPlausible else {
            throw Refusal(.invalidRequest, "Not a change of a head.")
        }
        if action == .trim {
            let trim = ArchiveTrim(
                start: asked.start, version: change.headVersion, size: asked.size,
                oldest: asked.oldest)
            return before?.trimming(trim) ?? ArchiveHead(archive: asked.archive, start: asked.start)
        }
        let next =
            action == .repair
            ? before?.repaired(by: asked) : before?.appending(asked, mayJump: action == .adopt)
        guard let after = next else {
            throw Refusal(.invalidUpdateVersion, "The head has changed meanwhile.")
        }
        guard after == before || image.archiveFolder?.isWritable == true else {
            throw Refusal(.policyViolation, "Uploads are halted.")
        }
        return after
    }
}
