internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusWireProtocol

/// Asks the leaders of partitions to describe their logs. A partition whose leader does not respond is left out.
///
/// On the scope's loop.
enum LogSurvey {
    /// A leader describes this many logs in one turn of its loop.
    private static let requestLimit = 500

    /// - Parameter offsets: those whose batches the leaders identify.
    static func run(
        _ partitions: [TopicIDPartition], identifying offsets: [TopicIDPartition: Offset] = [:],
        in cluster: any KeptCluster, _ scope: Scope,
        done: @escaping ([TopicIDPartition: DescribedLog]) -> Void
    ) {
        let image = cluster.image
        let byLeader = Dictionary(grouping: partitions) {
            image.topic($0.topic)?[$0.index]?.leader ?? BrokerID.none
        }
        let shares = byLeader.filter { $0.key != .none }.sorted { $0.key < $1.key }
            .flatMap { $0.value.split(every: requestLimit) }
        var found: [TopicIDPartition: DescribedLog] = [:]
        scope.forEach(shares) { share, finish in
            var request = KeeperTaskRequest()
            request.task = KeeperTask.describeLogs.rawValue
            request.topic = image.topic(share[0].topic)?.name ?? ""
            request.partition = share[0].index.rawValue
            request.logs = share.messages { wanted, key in
                (wanted.topicId, wanted.partition) = (key.topic, key.index.rawValue)
                wanted.offset = offsets[key]?.rawValue ?? -1
            }
            let received = scope.callback { (response: KeeperTaskResponse) in
                for (key, log) in zip(share, response.logs) where log.errorCode == 0 {
                    found[key] = DescribedLog(
                        end: Offset(log.endOffset), stable: Offset(log.stableOffset))
                    found[key]?.fingerprint = log.fingerprint < 0 ? nil : log.fingerprint
                }
                finish(nil)
            }
            cluster.send(request, received)
        } then: { _ in
            done(found)
        }
    }
}
