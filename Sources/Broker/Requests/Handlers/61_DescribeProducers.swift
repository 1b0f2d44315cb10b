internal import ApusLogEngine
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// DescribeProducers, version 0 (KIP-664): the producers a partition remembers, and where the open
/// transaction of each began, by which one that hangs is found. Every replica responds, not only the
/// leader. A partition that is named again is passed over.
struct DescribeProducersHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let view: CurrentView

    func handle(_ request: DescribeProducersRequest, _ call: Call<DescribeProducersResponse>) {
        let cluster = view.now
        var response = DescribeProducersResponse()
        var named = NamedOnce<TopicPartition>()
        response.topics = request.topics.messages { answer, topic in
            answer.name = topic.name
            let distinct = topic.partitionIndexes.filter { named.insert(topic.name, $0) }
            answer.partitions = distinct.messages { part, index in
                part.partitionIndex = index
                do throws(Refusal) {
                    let partition = try cluster.replica(topic.name, index)
                    part.activeProducers = try partition.producers().messages { state, known in
                        state.producerId = known.id.rawValue
                        state.producerEpoch = Int32(known.epoch.rawValue)
                        state.lastSequence = known.lastSequence
                        state.lastTimestamp = known.lastTimestamp.rawValue
                        state.coordinatorEpoch = known.coordinatorEpoch
                        state.currentTxnStartOffset = known.transactionStart.rawValue
                    }
                } catch {
                    part.errorCode = error.code.rawValue
                    part.errorMessage = error.message
                }
            }
        }
        call.answer(response)
    }
}
