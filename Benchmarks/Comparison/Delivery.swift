internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Records of 100 bytes at a fixed rate, from a producer with acks=all to a consumer that waits for them.
///
/// A record's time runs from when it was due, not from when it was sent, so a broker that stalls cannot hide
/// it by holding the producer up. As with Kafka's clients, at most five requests are under way, and the records
/// that have become due meanwhile share a batch.
struct Delivery: Sendable {
    private static let (window, largestBatch) = (5, 1000)

    /// Of one partition, to which nobody else writes.
    let topic: String
    /// Of its leader.
    let port: UInt16
    /// Records a second.
    let rate: Int
    let count: Int

    /// For each record.
    func milliseconds() throws(BenchmarkFailed) -> [Double] {
        let client = KafkaClient(socket: try BlockingSocket(port: port))
        let first =
            try KafkaClient.produced(try client.produceFirst(try frame(of: 1))).baseOffset + 1
        // Both have connected by then.
        let start = monotonicSeconds() + 0.1
        return try results(ofThreads: 2) { (role) throws(BenchmarkFailed) -> [Double] in
            if role == 0 { return try consume(from: first, start: start) }
            try produce(start: start)
            return []
        }[0]
    }

    private func due(_ record: Int, _ start: Double) -> Double {
        start + Double(record) / Double(rate)
    }

    private func frame(of records: Int) throws(BenchmarkFailed) -> Bytes {
        var builder = RecordBatchBuilder(capacity: 128 * records + 64)
        let (now, value) = (PosixClock().wall(), Bytes([UInt8](repeating: 7, count: 100)))
        for _ in 0..<records { builder.append(timestamp: now, key: nil, value: value) }
        do throws(CompressionError) {
            return KafkaClient.produceFrame(topic: topic, acks: -1, try builder.build())
        } catch { throw BenchmarkFailed("\(error)") }
    }

    private func produce(start: Double) throws(BenchmarkFailed) {
        let client = KafkaClient(socket: try BlockingSocket(port: port))
        var (sent, underWay) = (0, 0)
        while sent < count {
            if underWay == Self.window {
                try client.expectProduced()
                underWay -= 1
            }
            let wait = due(sent, start) - monotonicSeconds()
            if wait > 0 { pause(seconds: wait) }
            let dueCount = Int((monotonicSeconds() - start) * Double(rate)) + 1
            let records = min(min(dueCount, count) - sent, Self.largestBatch)
            if records <= 0 { continue }
            try client.socket.send(try frame(of: records))
            (sent, underWay) = (sent + records, underWay + 1)
        }
        for _ in 0..<underWay { try client.expectProduced() }
    }

    private func consume(from first: Int64, start: Double) throws(BenchmarkFailed) -> [Double] {
        var reader = PartitionReader(
            socket: try BlockingSocket(port: port), topic: topic, partition: 0, fetchBytes: 1 << 20,
            offset: first)
        var times: [Double] = []
        times.reserveCapacity(count)
        while times.count < count {
            _ = try reader.next(emptyResponses: 120)
            let now = monotonicSeconds()
            for record in times.count..<Int(reader.offset - first) {
                times.append((now - due(record, start)) * 1000)
            }
        }
        return times
    }
}
