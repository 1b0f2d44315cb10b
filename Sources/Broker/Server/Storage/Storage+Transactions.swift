internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusRequests
internal import ApusSettings
internal import LogCore

extension Storage {
    private typealias Batches = [TopicPartition: [Bytes]]

    /// Carries out a `TransactionRecovery`, if records may have been lost. Blocks.
    ///
    /// - Parameter image: from before this life is registered, so that a start that ends early is repeated.
    func recoverTransactions(_ image: MetadataImage, _ configuration: BrokerConfiguration) {
        // A process that is killed in the middle of a write must not have every producer fenced.
        guard let life = image.broker(configuration.nodeID),
            !hasAll(of: life, by: \.likelyIntactIncarnations),
            image.topic(named: CoordinatorTopic.transactions) != nil,
            image.settings(of: configuration).recoversTransactions(in: image)
        else { return }
        do {
            let logs = try allLogs(image, node: configuration.nodeID)
            var recovery = TransactionRecovery()
            for log in logs where log.topicPartition.topic == CoordinatorTopic.transactions {
                let loader = ShardLoader(
                    world: world, clocks: KnownClocks(),
                    pieceBytes: configuration.transactionsTopic.loadBytes
                ) { TransactionShard(settings: configuration.transactions, cluster: $0) }
                if let shard = try loader.load(log, in: image).take() { recovery.add(shard) }
            }
            let (commits, aborts) = try markers(of: recovery, in: logs)
            for batches in [commits, try fences(of: recovery, image), aborts] {
                for log in logs { try appendAndFlush(batches[log.topicPartition] ?? [], to: log) }
            }
            world.log(
                .warn,
                "the last records before this start may be lost: transactional producers are fenced. "
                    + "Partitions with transactions that were aborted for it: \(aborts.count)")
        } catch {
            world.log(
                .error,
                "transactions cannot be ended after a possible loss of records: \(error). "
                    + "`apus transaction list --hanging` finds those that stay open")
        }
    }

    /// - Throws: where a partition's records may be elsewhere. What was decided for it must stay known.
    private func allLogs(_ image: MetadataImage, node: BrokerID) throws(StartError) -> [Log] {
        var logs: [Log] = []
        for topic in image.topicsByName {
            for partition in topic.partitions {
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                guard partition.replicas == [node], !isWithheld(partition.index, of: topic.id)
                else { throw .log("partition \(id) is offline, or has other replicas") }
                logs += places(of: id, topic.id).compactMap { directories[$0].log(id) }
            }
        }
        return logs
    }

    private func markers(of recovery: TransactionRecovery, in logs: [Log]) throws -> (
        commits: Batches, aborts: Batches
    ) {
        var (commits, aborts): (Batches, Batches) = ([:], [:])
        for log in logs {
            for producer in try log.producerStates
            where producer.transactionStart != .none && producer.id != .embeddedStore {
                let found = TransactionalWriter(id: producer.id, epoch: producer.epoch)
                let (writer, isCommit) = recovery.end(of: found, in: log.topicPartition)
                let marker = AppendedMarker(
                    writer: writer, isCommit: isCommit, raisesEpoch: writer != found,
                    coordinatorEpoch: max(producer.coordinatorEpoch, 0))
                let batch = try marker.batch(at: world.clock.wall())
                if isCommit {
                    commits[log.topicPartition, default: []].append(batch)
                } else {
                    aborts[log.topicPartition, default: []].append(batch)
                }
            }
        }
        return (commits, aborts)
    }

    private func fences(of recovery: TransactionRecovery, _ image: MetadataImage) throws -> Batches
    {
        var batches: Batches = [:]
        for (id, records) in recovery.fences {
            guard
                let partition = image.partition(coordinating: id, in: CoordinatorTopic.transactions)
            else { continue }
            var builder = RecordBatchBuilder(capacity: 256)
            for record in records {
                builder.append(timestamp: world.clock.wall(), key: record.key, value: record.value)
            }
            batches[partition, default: []].append(try builder.build())
        }
        return batches
    }

    private func appendAndFlush(_ batches: [Bytes], to log: Log) throws(LogError) {
        if batches.isEmpty { return }
        let epoch = try log.latestEpoch ?? .zero
        for batch in batches { try log.append(batch, leaderEpoch: epoch, now: world.clock.wall()) }
        try log.flush()
    }
}
