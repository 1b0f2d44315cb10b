internal import ApusPrimitives
package import ApusRecordFormat

/// A record on its way to a topic, with its key and value encoded.
public struct ProducerRecord: Sendable {
    /// The name of the topic.
    public var topic: String
    /// nil for no key. An empty key is a key.
    public var key: KafkaBytes?
    /// nil is a tombstone in a compacted topic.
    public var value: KafkaBytes?
    /// The headers, in order.
    public var headers: [KafkaHeader]
    /// nil leaves the choice to the partitioner.
    public var partition: Int32?
    /// Milliseconds since 1970. nil for the time at which the client takes the record.
    public var timestamp: Int64?
    /// Headers whose names need not be UTF-8, for tools that copy records. They follow `headers`.
    package var rawHeaders: [RecordHeader] = []

    /// Creates a record.
    public init(
        topic: String, key: KafkaBytes? = nil, value: KafkaBytes?, headers: [KafkaHeader] = [],
        partition: Int32? = nil, timestamp: Int64? = nil
    ) {
        self.topic = topic
        self.key = key
        self.value = value
        self.headers = headers
        self.partition = partition
        self.timestamp = timestamp
    }

    /// The most that it takes in a batch. Lengths are varints of up to five bytes.
    var sizeLimit: Int {
        var size = 36 + (key?.bytes.count ?? 0) + (value?.bytes.count ?? 0)
        for header in headers { size += 10 + header.name.utf8.count + (header.value?.count ?? 0) }
        for header in rawHeaders { size += 10 + header.key.count + (header.value?.count ?? 0) }
        return size
    }
}

/// Many records for one topic, which a producer takes at a lower cost than one at a time.
package struct RecordBulk: Sendable {
    /// Other tasks and the event loop wait while so many records are put into batches.
    static let recordsPerLock = 256

    let template: ProducerRecord
    let count: Int
    let fill: @Sendable (Int, inout ProducerRecord) -> Void

    /// - Parameter fill: sets the key, the value, the headers and the timestamp of the record with this
    ///   index. It runs under the producer's lock.
    package init(
        topic: String, partition: Int32?, count: Int,
        fill: @escaping @Sendable (Int, inout ProducerRecord) -> Void
    ) {
        template = ProducerRecord(topic: topic, value: nil, partition: partition)
        (self.count, self.fill) = (count, fill)
    }
}

/// Sees the records that a client sends and their results, for tracing, counting or checking.
public protocol ProducerInterceptor: Sendable {
    /// Called on the sending task, after the codecs and before the partitioner. It may change the
    /// record. If it throws, the record is not sent and the caller gets the error.
    func willSend(_ record: inout ProducerRecord) throws

    /// Called once for each batch, before its records' callbacks. A record that `send` or `enqueue`
    /// refused was in no batch. Sending waits for this call, so it must be quick.
    func didComplete(_ report: DeliveryReport)
}

extension ProducerInterceptor {
    /// Leaves the record as it is.
    public func willSend(_ record: inout ProducerRecord) throws {}
    /// Does nothing.
    public func didComplete(_ report: DeliveryReport) {}
}

/// The result of consecutive records of one partition.
public struct DeliveryReport: Sendable {
    /// The name of the topic.
    public let topic: String
    /// The partition's number.
    public let partition: Int32
    /// How many records share this result.
    public let recordCount: Int
    /// The offset of the first of them. nil if they failed, or if the broker did not say.
    public let firstOffset: Int64?
    /// nil if they were delivered.
    public let error: KafkaError?
}
