internal import ApusHTTP
internal import ApusJSONText
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

extension ConsoleCall {
    /// Writes one record: to the partition that is named, else to its key's, else to any.
    func produce(_ arguments: Arguments) throws {
        let topic = try arguments.topic()
        let key = try arguments.contents("key")
        let named: Int? = arguments["partition"] == nil ? nil : try arguments.number("partition")
        var builder = RecordBatchBuilder()
        builder.append(
            timestamp: world.clock.wall(), key: key, value: try arguments.contents("value"),
            headers: try arguments.headers())
        let batch = try builder.build()

        var request = MetadataRequest()
        request.allowAutoTopicCreation = false
        request.topics = [.init()]
        request.topics?[0].name = topic
        ask(request, version: 9, of: nil) { response in
            try requireSuccess(response.topics.first?.errorCode)
            let partitions = response.topics.flatMap(\.partitions)
            let count = max(partitions.count, 1)
            if let named, named >= count {
                throw HTTPRefusal(.badRequest, "The topic has no partition \(named).")
            }
            let index =
                named ?? key?.partition(among: count) ?? Int(world.random.next() % UInt64(count))
            guard let chosen = partitions.first(where: { $0.partitionIndex == index }),
                chosen.leaderId >= 0
            else { return try requireSuccess(ErrorCode.leaderNotAvailable.rawValue) }
            append(batch, to: topic, chosen.partitionIndex, at: BrokerID(chosen.leaderId))
        }
    }

    private func append(_ batch: Bytes, to topic: String, _ partition: Int32, at leader: BrokerID) {
        var request = ProduceRequest()
        request.acks = -1
        request.timeoutMs = 10_000
        request.topicData = [.init()]
        request.topicData[0].name = topic
        request.topicData[0].partitionData = [.init()]
        request.topicData[0].partitionData[0].index = partition
        request.topicData[0].partitionData[0].records = .bytes(batch)
        ask(request, version: 9, of: leader) { response in
            let result = response.responses.first?.partitionResponses.first
            try requireSuccess(result?.errorCode)
            let offset = result?.baseOffset ?? -1
            reply(Reply(json: ["partition": "\(partition)", "offset": "\(offset)"]))
        }
    }
}
