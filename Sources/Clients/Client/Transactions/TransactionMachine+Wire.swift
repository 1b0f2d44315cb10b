internal import ApusPrimitives
internal import ApusWireProtocol

// The requests of a transactional producer, and what their responses mean.

extension TransactionMachine.Call {
    /// Sends the request to its coordinator. Throws if there is no response.
    func perform(
        on connection: BrokerConnection, id: String, timeoutMilliseconds: Int32
    ) async throws -> TransactionMachine.Reply {
        let (producer, epoch) = (identity?.id.rawValue ?? -1, identity?.epoch.rawValue ?? -1)
        let subject = CoordinatorKind.transactions.subject(id)
        // From version 5 on, these requests tell the broker that the client follows KIP-890.
        let limit: Int16 = usesVersion2 ? .max : 4
        switch request {
        case .initialize:
            let version2 = try await hasVersion2(connection)
            var request = InitProducerIdRequest()
            (request.transactionalId, request.transactionTimeoutMs) = (id, timeoutMilliseconds)
            (request.producerId, request.producerEpoch) = (producer, epoch)
            let response = try await connection.call(request, by: deadline)
            if let error = ClientError(response.errorCode, subject) { return .refused(error) }
            return .accepted(
                ProducerIdentity(response.producerId, response.producerEpoch),
                usesVersion2: version2)
        case .addPartitions(let partitions):
            var request = AddPartitionsToTxnRequest()
            request.v3AndBelowTransactionalId = id
            (request.v3AndBelowProducerId, request.v3AndBelowProducerEpoch) = (producer, epoch)
            request.v3AndBelowTopics = partitions.byTopic.map { name, indexes in
                var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
                (topic.name, topic.partitions) = (name, indexes)
                return topic
            }
            // Later versions are for brokers.
            let response = try await connection.call(request, atMost: 3, by: deadline)
            let results = response.resultsByTopicV3AndBelow.flatMap { topic in
                topic.resultsByPartition.map {
                    (topic.name, $0.partitionIndex, $0.partitionErrorCode)
                }
            }
            return Self.reply(from: results, about: partitions, in: subject)
        case .addGroup(let offsets):
            var request = AddOffsetsToTxnRequest()
            (request.transactionalId, request.groupId) = (id, offsets.group)
            (request.producerId, request.producerEpoch) = (producer, epoch)
            let response = try await connection.call(request, by: deadline)
            return ClientError(response.errorCode, subject).map { .refused($0) } ?? .accepted()
        case .commitOffsets(let offsets):
            var request = TxnOffsetCommitRequest(offsets)
            request.transactionalId = id
            (request.producerId, request.producerEpoch) = (producer, epoch)
            let response = try await connection.call(request, atMost: limit, by: deadline)
            try await connection.requireTopics(of: offsets.positions, by: deadline)
            let results = response.topics.flatMap { topic in
                topic.partitions.map { (topic.name, $0.partitionIndex, $0.errorCode) }
            }
            return Self.reply(from: results, about: offsets.positions.keys.map(\.base), in: subject)
        case .end(let commits):
            var request = EndTxnRequest()
            (request.transactionalId, request.committed) = (id, commits)
            (request.producerId, request.producerEpoch) = (producer, epoch)
            let response = try await connection.call(request, atMost: limit, by: deadline)
            if let error = ClientError(response.errorCode, subject) { return .refused(error) }
            return .accepted(ProducerIdentity(response.producerId, response.producerEpoch))
        }
    }

    private func hasVersion2(_ connection: BrokerConnection) async throws -> Bool {
        var request = ApiVersionsRequest()
        (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", Release.version)
        return try await connection.call(request, by: deadline).finalizedFeatures.contains {
            $0.name == "transaction.version" && $0.maxVersionLevel >= 2
        }
    }

    /// The worst of the partitions' results. Each partition must be in the response.
    private static func reply(
        from results: [(topic: String, index: Int32, code: Int16)],
        about partitions: [TopicPartition], in subject: String
    ) -> TransactionMachine.Reply {
        var missing = Set(partitions)
        var errors: [ClientError] = []
        for (topic, index, code) in results {
            let partition = TopicPartition(topic: topic, partition: PartitionIndex(index))
            missing.remove(partition)
            if let error = ClientError(code, "partition \(partition) in \(subject)") {
                errors.append(error)
            }
        }
        let causes = errors.filter { !$0.isRefusal(.operationNotAttempted) }
        if let error = causes.first(where: { !$0.isRetriable }) ?? causes.first ?? errors.first {
            return .refused(error)
        }
        guard let partition = missing.min() else { return .accepted() }
        return .unanswered(.omitted("partition \(partition) in \(subject)"))
    }
}

extension TxnOffsetCommitRequest {
    fileprivate init(_ offsets: TransactionOffsets) {
        self.init()
        (groupId, generationId) = (offsets.group, offsets.member.generation)
        (memberId, groupInstanceId) = (offsets.member.memberID, offsets.member.instanceID)
        for (id, position) in offsets.positions.sorted(by: { $0.key < $1.key }) {
            if topics.last?.name.exact != id.topic.exact {
                topics.append(TxnOffsetCommitRequestTopic())
                topics[topics.count - 1].name = id.topic
            }
            var partition = TxnOffsetCommitRequestPartition()
            partition.partitionIndex = id.partition
            partition.committedOffset = position.offset
            partition.committedLeaderEpoch = position.leaderEpoch ?? -1
            partition.committedMetadata = position.metadata
            topics[topics.count - 1].partitions.append(partition)
        }
    }
}
