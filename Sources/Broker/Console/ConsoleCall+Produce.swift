internal import ApusHTTP
internal import ApusJSONText
internal import ApusKeyPlacement
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

extension ConsoleCall {
    /// Writes one record: to the partition that is named, else where the topic keeps its key, else to any.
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
            let leaders = Dictionary(partitions.map { ($0.partitionIndex, $0.leaderId) }) { $1 }
            let usual =
                named ?? key?.partition(among: count) ?? Int(world.random.next() % UInt64(count))
            guard named == nil, count > 1, let key, !key.isEmpty else {
                return try append(batch, to: topic, Int32(usual), leaders: leaders)
            }
            try KeySampling(topic, leaders: leaders, self).run { sample in
                let home = try Self.partition(of: key, by: sample)
                try append(batch, to: topic, Int32(home ?? usual), leaders: leaders)
            }
        }
    }

    private static func partition(of key: Bytes, by sample: KeySample) throws -> Int? {
        do { return try KeyPlacement(sample).partition(of: key) } catch {
            throw HTTPRefusal(.badRequest, "The message has \(error). Give its partition.")
        }
    }

    private func append(
        _ batch: Bytes, to topic: String, _ partition: Int32, leaders: [Int32: Int32]
    ) throws {
        guard let leader = leaders[partition], leader >= 0 else {
            return try requireSuccess(ErrorCode.leaderNotAvailable.rawValue)
        }
        var request = ProduceRequest()
        request.acks = -1
        request.timeoutMs = 10_000
        request.topicData = [.init()]
        request.topicData[0].name = topic
        request.topicData[0].partitionData = [.init()]
        request.topicData[0].partitionData[0].index = partition
        request.topicData[0].partitionData[0].records = .bytes(batch)
        ask(request, version: 9, of: BrokerID(leader)) { response in
            let result = response.responses.first?.partitionResponses.first
            try requireSuccess(result?.errorCode)
            let offset = result?.baseOffset ?? -1
            reply(Reply(json: ["partition": "\(partition)", "offset": "\(offset)"]))
        }
    }
}
