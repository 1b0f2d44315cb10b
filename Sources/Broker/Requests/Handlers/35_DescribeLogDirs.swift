internal import ApusCoordination
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusReplication
internal import ApusWireProtocol

/// DescribeLogDirs, versions 1 to 5: the log directories with their partitions and sizes, total
/// and usable bytes of the disk from 4 on (KIP-827). An offline directory is listed with
/// KAFKA_STORAGE_ERROR. A replica on its way to another directory is in both, in the new one as a future
/// replica with its lag (KIP-113). Version 5 says which directories are cordoned (KIP-1066).
/// A tagged field of Apus has what is wrong with the broker (`TroubleReport`). Sizes are those on the disk, as in
/// Kafka. Another tagged field has a tiered partition's size with its archive.
struct DescribeLogDirsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 1...5

    let view: CurrentView
    let storage: Storage
    let moves: ReplicaMoves
    let report: TroubleReport

    func handle(_ request: DescribeLogDirsRequest, _ call: Call<DescribeLogDirsResponse>) {
        // Asking a file system for its size can block on a slow disk.
        let accepted = storage.world.background.submit(to: .maintenance) { [self] in
            call.answer(describe(request))
        }
        if !accepted {
            call.close("the background queue is too full for DescribeLogDirs")
        }
    }

    private func describe(_ request: DescribeLogDirsRequest) -> DescribeLogDirsResponse {
        var response = DescribeLogDirsResponse()
        let asked = request.topics.map { topics in
            Set(
                topics.flatMap { topic in
                    topic.partitions.map {
                        TopicPartition(topic: topic.topic, partition: PartitionIndex($0))
                    }
                })
        }
        let settings = view.now.settings
        let cordoned = storage.cordonedPlaces(settings)
        for place in storage.partitionPlaces(settings) {
            let directory = storage.directories[place]
            var result = DescribeLogDirsResponse.DescribeLogDirsResult()
            result.logDir = directory.path
            if directory.isOffline {
                result.errorCode = ErrorCode.kafkaStorageError.rawValue
                response.results.append(result)
                continue
            }
            result.isCordoned = cordoned.contains(place)
            result.truncatedTails = directory.truncatedTails
            let copies = moves.futureLog(in: directory).map { [$0] } ?? []
            for log in directory.logs + copies
            where log.topicPartition != MetadataLog.partition
                && asked?.contains(log.topicPartition) != false
            {
                let isCopy = copies.contains { $0 === log }
                guard let partition = describe(log, isCopy: isCopy) else { continue }
                let name = log.topicPartition.topic
                if result.topics.last?.name != name {
                    result.topics.append(.with { $0.name = name })
                }
                result.topics[result.topics.count - 1].partitions.append(partition)
            }
            do throws(FileError) {
                let capacity = try storage.world.files.capacity(directory.path)
                result.totalBytes = Int64(capacity.total)
                result.usableBytes = Int64(capacity.free)
            } catch {
                storage.world.log(.warn, "\(error)")
            }
            response.results.append(result)
        }
        response.results += storage.unusableDirectories.messages { result, path in
            (result.logDir, result.errorCode) = (path, ErrorCode.kafkaStorageError.rawValue)
        }
        // Last, because asking for a log's size opens it.
        response.troubles = report.troubles(view.now)
        return response
    }

    private func head(of id: TopicPartition) -> ArchiveHead? {
        view.now.image.topic(named: id.topic)?.archive?.head(of: id.partition)
    }

    private func describe(
        _ log: Log, isCopy: Bool
    ) -> DescribeLogDirsResponse.DescribeLogDirsPartition? {
        var partition = DescribeLogDirsResponse.DescribeLogDirsPartition()
        partition.partitionIndex = log.topicPartition.partition.rawValue
        partition.isFutureKey = isCopy
        do throws(LogError) {
            partition.partitionSize = Int64(try log.extent.sizeInBytes)
            if !isCopy, let head = head(of: log.topicPartition), !head.isEmpty {
                let unarchived = try log.storedBytes(from: head.end, upTo: try log.logEndOffset)
                partition.sizeWithArchive = min(head.size, .max - unarchived) + unarchived
            }
            if isCopy {
                let whole = storage.directories.lazy.compactMap { $0.log(log.topicPartition) }.first
                let end = try whole?.logEndOffset ?? .zero
                let gaps = try whole?.offsetGaps() ?? .none
                partition.offsetLag = gaps.count(from: try log.logEndOffset, to: end)
            }
            return partition
        } catch {
            // It may have taken its place meanwhile.
            if !isCopy {
                storage.world.log(.warn, "cannot read the size of \(log.topicPartition): \(error)")
            }
            return nil
        }
    }
}
