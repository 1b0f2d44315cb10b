internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

// A consumer's lag leaves out gaps (`OffsetGap`). It asks the leader for them only if one fits between its
// position and the log's end. Reading does not depend on the response, so a failed request is not repeated.

extension PartitionReader {
    var lag: Int64? {
        guard let position, let logEnd else { return nil }
        return gaps.count(from: position.offset, to: logEnd)
    }

    var needsGaps: Bool {
        guard let position, let logEnd, position.offset < logEnd else { return false }
        return logEnd.distance(from: max(position.offset, gapsAskedUpTo)) >= OffsetGap.unit
    }
}

extension Fetcher {
    mutating func askForGaps(
        _ places: [Int], at broker: BrokerID, now: MonotonicTime
    ) -> BrokerCall {
        var request = Admin.request(places.map { readers[$0].partition }, [:], isStable: false)
        request.wantsOffsetGaps = true
        for place in places { readers[place].gapsAskedUpTo = readers[place].logEnd ?? .zero }
        links[broker, default: Link()].flight = Flight(kind: .gaps, sentAt: now, asked: [:])
        return BrokerCall(purpose: .partitions(broker), broker: broker, request: request)
    }

    mutating func noteGaps(in response: ListOffsetsResponse) {
        for topic in response.topics {
            for part in topic.partitions where part.errorCode == 0 {
                guard let place = places[TopicPartition(topic.name, part.partitionIndex)] else {
                    continue
                }
                readers[place].gaps = OffsetGaps(part.offsetGaps)
            }
        }
    }
}
