internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// DeleteRecords, versions 0 to 2: raises the log start offset; -1 means up to the high watermark.
///
/// Topics that are only compacted keep theirs. Segments that lie wholly below are removed by the
/// housekeeping. The answer waits until the new start is on this broker's disk. It then waits until the same
/// holds for the replicas that live or could be elected, or `timeoutMs` is over. Where the leader changes meanwhile, the
/// client is to ask the next one. A partition that is named again is passed over. For a tiered topic it waits for the
/// controller instead, and not for the bucket.
struct DeleteRecordsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    let view: CurrentView
    let background: any BackgroundWork

    func handle(_ request: DeleteRecordsRequest, _ call: Call<DeleteRecordsResponse>) {
        let cluster = view.now
        var response = DeleteRecordsResponse()
        var named = NamedOnce<TopicPartition>()
        var waits: [Wait] = []
        for topic in request.topics {
            var answer = DeleteRecordsResponse.DeleteRecordsTopicResult()
            answer.name = topic.name
            for asked in topic.partitions where named.insert(topic.name, asked.partitionIndex) {
                var part = DeleteRecordsResponse.DeleteRecordsPartitionResult()
                part.partitionIndex = asked.partitionIndex
                part.lowWatermark = -1
                do throws(Refusal) {
                    if InternalTopics.contains(topic.name) {
                        throw Refusal(
                            .invalidTopicException, "\(topic.name) is an internal topic")
                    }
                    let partition = try cluster.partition(topic.name, asked.partitionIndex)
                    guard partition.configuration.deletes else {
                        throw Refusal(
                            .policyViolation,
                            "cleanup.policy of \(topic.name) is compact: records are "
                                + "removed only by compaction")
                    }
                    guard asked.offset >= -1 else {
                        throw Refusal(.offsetOutOfRange, "cannot delete up to \(asked.offset)")
                    }
                    let (start, epoch) = try partition.deleteRecords(before: Offset(asked.offset))
                    // Consumers' sessions do not read a quiet partition until it wakes them.
                    partition.wakeAll()
                    part.lowWatermark = start.rawValue
                    waits.append(
                        Wait(
                            topic: response.topics.count, part: answer.partitions.count,
                            partition: partition, epoch: epoch, start: start))
                } catch {
                    part.errorCode = error.code.rawValue
                }
                answer.partitions.append(part)
            }
            response.topics.append(answer)
        }
        let loop = call.connection.loop
        let deadline = loop.now.adding(milliseconds: max(Int64(request.timeoutMs), 0))
        storeStarts(response, waits) { response, waits in
            loop.enter { conclude(response, waits, until: deadline, call) }
        }
    }

    /// Calls `then` from any thread, with the waits whose start is on this broker's disk. The others get an error.
    private func storeStarts(
        _ response: DeleteRecordsResponse, _ waits: [Wait],
        then: @escaping @Sendable (DeleteRecordsResponse, [Wait]) -> Void
    ) {
        guard waits.contains(where: \.partition.hasUnstoredStart) else {
            return then(response, waits)
        }
        let finish: @Sendable ([Refusal?]) -> Void = { refusals in
            var (response, stored) = (response, [Wait]())
            for (wait, refusal) in zip(waits, refusals) {
                if let refusal { wait.refuse(refusal, in: &response) } else { stored.append(wait) }
            }
            then(response, stored)
        }
        let isTaken = background.submit(to: .loading) {
            finish(Partition.storeStarts(of: waits.map(\.partition)))
        }
        if !isTaken { finish(waits.map { _ in Refusal(.requestTimedOut, "the broker is busy") }) }
    }

    /// A partition whose replicas are to delete records.
    private struct Wait: Sendable {
        /// Its place in the response.
        let topic: Int
        let part: Int
        let partition: Partition
        let epoch: LeaderEpoch
        let start: Offset

        func refuse(_ refusal: Refusal, in response: inout DeleteRecordsResponse) {
            response.topics[topic].partitions[part].errorCode = refusal.code.rawValue
        }
    }

    /// Between two looks at the replicas, in milliseconds. They tell with each fetch.
    private static let pause: Int64 = 20

    private func conclude(
        _ response: DeleteRecordsResponse, _ waits: [Wait], until deadline: MonotonicTime,
        _ call: Call<DeleteRecordsResponse>
    ) {
        let loop = call.connection.loop
        let isLast = loop.now >= deadline || call.connection.isClosed
        var (response, open) = (response, [Wait]())
        for wait in waits {
            do throws(Refusal) {
                if try wait.partition.isDeletedEverywhere(before: wait.start, in: wait.epoch) {
                    continue
                }
                if isLast { throw Refusal(.requestTimedOut, "replicas still have the records") }
                open.append(wait)
            } catch {
                #if APUS_SABOTAGE
                if error.code == .notLeaderOrFollower, isSabotaged("deletionAcrossLeaders") {
                    continue
                }
                #endif
                wait.refuse(error, in: &response)
            }
        }
        if open.isEmpty { return call.answer(response) }
        _ = loop.schedule(at: loop.now.adding(milliseconds: Self.pause)) { [response, open] in
            conclude(response, open, until: deadline, call)
        }
    }
}
