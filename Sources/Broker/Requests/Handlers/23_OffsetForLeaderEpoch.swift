internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// OffsetForLeaderEpoch, versions 2 to 4 (KIP-101, KIP-320): where a leader epoch ended, so that a
/// client or follower can tell whether what it holds is still in the log. A partition that is named
/// again is passed over.
struct OffsetForLeaderEpochHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 2...4

    let view: CurrentView

    func handle(
        _ request: OffsetForLeaderEpochRequest, _ call: Call<OffsetForLeaderEpochResponse>
    ) {
        let cluster = view.now
        var response = OffsetForLeaderEpochResponse()
        var named = NamedOnce<TopicPartition>()
        response.topics = request.topics.messages { answer, topic in
            answer.topic = topic.topic
            let distinct = topic.partitions.filter { named.insert(topic.topic, $0.partition) }
            answer.partitions = distinct.messages { part, asked in
                part.partition = asked.partition
                do throws(Refusal) {
                    let partition = try cluster.partition(topic.topic, asked.partition)
                    let end = try partition.end(
                        of: LeaderEpoch(asked.leaderEpoch),
                        in: LeaderEpoch(asked.currentLeaderEpoch))
                    if let end {
                        part.leaderEpoch = end.epoch.rawValue
                        part.endOffset = end.endOffset.rawValue
                    }
                } catch {
                    part.errorCode = error.code.rawValue
                }
            }
        }
        call.answer(response)
    }
}
