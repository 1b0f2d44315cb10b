/// A topic's name, with the types and codecs of its keys and values. Creating one contacts nobody.
///
///     let payments = KafkaTopic<String, Int64>("payments", key: .utf8, value: .integer)
public struct KafkaTopic<Key, Value>: Sendable {
    /// The topic's name in the cluster.
    public let name: String
    /// The codec of its keys.
    public let key: RecordCodec<Key>
    /// The codec of its values.
    public let value: RecordCodec<Value>

    /// A topic with typed keys and values.
    public init(_ name: String, key: RecordCodec<Key>, value: RecordCodec<Value>) {
        self.name = name
        self.key = key
        self.value = value
    }
}

extension KafkaTopic where Key == KafkaBytes? {
    /// A topic whose keys are absent or of no interest.
    public init(_ name: String, value: RecordCodec<Value>) {
        self.init(name, key: .bytes, value: value)
    }
}

extension KafkaTopic where Key == KafkaBytes?, Value == KafkaBytes? {
    /// A topic of raw bytes.
    public init(_ name: String) { self.init(name, key: .bytes, value: .bytes) }
}
