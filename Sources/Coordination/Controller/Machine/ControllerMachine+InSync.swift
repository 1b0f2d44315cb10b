internal import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

extension ControllerMachine {
    /// Changes the in-sync sets of partitions as their leaders ask, each for itself.
    ///
    /// A leader that does not know the newest state is told so, and proposes again when it does.
    ///
    /// - Parameter doubtful: brokers that do not count as remaining when the sender withdraws.
    package func alterPartition(
        _ request: AlterPartitionRequest, doubtful: Set<BrokerID> = []
    ) -> Decision<AlterPartitionResponse> {
        var response = AlterPartitionResponse()
        let sender = BrokerID(request.brokerId)
        guard image.broker(sender)?.epoch.rawValue == request.brokerEpoch else {
            return Decision(.error(.staleBrokerEpoch))
        }
        var records: [MetadataRecord] = []
        var named: [TopicID: Set<Int32>] = [:]
        response.topics = request.topics.messages { answer, topic in
            answer.topicId = topic.topicId
            answer.partitions = topic.partitions.messages { result, asked in
                result.partitionIndex = asked.partitionIndex
                do throws(Refusal) {
                    guard named[topic.topicId, default: []].insert(asked.partitionIndex).inserted
                    else { throw Refusal(.invalidRequest, "The partition is named twice.") }
                    if asked.isWithdrawal {
                        if let record = try withdrawal(
                            of: sender, asked, of: topic.topicId, doubtful: doubtful)
                        {
                            records.append(record)
                        }
                        return
                    }
                    let partition = try self.partition(asked, of: topic.topicId, for: sender)
                    var change = PartitionChange(partition)
                    change.after.isr = try inSyncSet(asked, of: partition)
                    change.after.use(try recoveryState(asked, of: partition), asked.recoveryDetails)
                    if let record = change.record(of: topic.topicId, in: image) {
                        records.append(record)
                    }
                    // It may have been a reassignment's last step, and the leader one that had to go.
                    guard change.after.leader == sender else {
                        throw Refusal(.newLeaderElected, "Another replica leads from now on.")
                    }
                    result.leaderId = sender.rawValue
                    result.leaderEpoch = change.after.leaderEpoch.rawValue
                    result.partitionEpoch = change.after.partitionEpoch.rawValue
                    result.isr = change.after.isr.map(\.rawValue)
                    result.leaderRecoveryState = change.after.leaderRecoveryState.rawValue
                } catch {
                    result.errorCode = error.code.rawValue
                }
            }
        }
        if request.isStopping, !records.isEmpty { records = stopMark(of: sender) + records }
        return Decision(response, records: records, isAtomic: false)
    }

    /// The partition, where the sender leads it and knows its newest state.
    private func partition(
        _ asked: AlterPartitionRequest.PartitionData, of topicID: TopicID, for sender: BrokerID
    ) throws(Refusal) -> PartitionImage {
        guard let topic = image.topic(topicID) else {
            throw Refusal(.unknownTopicId, "No topic has the id \(topicID).")
        }
        guard let partition = topic[PartitionIndex(asked.partitionIndex)] else {
            throw Refusal(.unknownTopicOrPartition, "There is no such partition.")
        }
        let (epoch, change) = (LeaderEpoch(asked.leaderEpoch), PartitionEpoch(asked.partitionEpoch))
        if epoch > partition.leaderEpoch || change > partition.partitionEpoch {
            throw Refusal(.notController, "The leader knows more than this controller.")
        }
        if epoch < partition.leaderEpoch {
            throw Refusal(.fencedLeaderEpoch, "The leader epoch is over.")
        }
        if partition.leader != sender {
            throw Refusal(.invalidRequest, "The sender does not lead the partition.")
        }
        if change < partition.partitionEpoch {
            throw Refusal(.invalidUpdateVersion, "The partition has changed meanwhile.")
        }
        return partition
    }

    /// A leader that was elected out of sync is alone until it says that it has recovered.
    private func recoveryState(
        _ asked: AlterPartitionRequest.PartitionData, of partition: PartitionImage
    ) throws(Refusal) -> LeaderRecoveryState {
        let count = asked.newIsr.count + asked.newIsrWithEpochs.count
        guard let state = LeaderRecoveryState(rawValue: asked.leaderRecoveryState),
            state == .recovered || partition.leaderRecoveryState == .recovering && count == 1
        else { throw Refusal(.invalidRequest, "A leader that recovers has nobody in sync.") }
        return state
    }

    /// What is asked for, if each member may be in sync. A stopping broker may stay, but not join.
    private func inSyncSet(
        _ asked: AlterPartitionRequest.PartitionData, of partition: PartitionImage
    ) throws(Refusal) -> [BrokerID] {
        // Before version 3 members have no epochs.
        let members =
            asked.newIsrWithEpochs.map { (BrokerID($0.brokerId), BrokerEpoch($0.brokerEpoch)) }
            + asked.newIsr.map { (BrokerID($0), BrokerEpoch.none) }
        let inSync = members.map(\.0)
        guard Set(inSync).count == inSync.count, inSync.contains(partition.leader),
            inSync.allSatisfy(partition.replicas.contains)
        else {
            throw Refusal(.invalidRequest, "Not a set of replicas with the leader among them.")
        }
        for (id, epoch) in members {
            // In a directory that the metadata does not know to be there, the replica could be taken for an
            // older copy at the next start.
            guard let broker = image.broker(id), image.isOnline(id, for: partition),
                broker.isActive || partition.isr.contains(id),
                epoch == .none || epoch == broker.epoch
            else {
                throw Refusal(
                    .ineligibleReplica, "Broker \(id) is fenced, stopping, or in another life.")
            }
        }
        return inSync
    }
}

extension PartitionImage {
    fileprivate mutating func use(_ state: LeaderRecoveryState, _ asked: RecoveryDetails) {
        leaderRecoveryState = state
        if state == .recovered {
            (recoveryDetails.hasFlushedRecords, recoveryDetails.lostEnd) = (false, .zero)
        }
        recoveryDetails.gapEnd = max(recoveryDetails.gapEnd, asked.gapEnd)
        recoveryDetails.ceiling = max(recoveryDetails.ceiling, asked.ceiling)
    }
}
