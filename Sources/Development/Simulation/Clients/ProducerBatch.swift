internal import ApusPrimitives
internal import ApusRecordFormat

/// Records that a producer sends, and sends again, as one batch.
struct ProducerBatch {
    let first: RecordMark
    let count: Int
    let padding: Int
    /// Set when it is first sent; kept when it is sent again.
    var baseSequence: Int32?
    /// Of its records; nil until it is sent, and after the broker has refused that time.
    var timestamp: Timestamp?
    /// The broker has refused its time. A real client fails such a batch, and sends the later ones.
    var hasFailed = false
    /// On its way on the present connection.
    var isUnderWay = false
    /// An earlier attempt has failed.
    var isRepeated = false

    /// Of the record after its last.
    var nextNumber: Int32 { first.number + Int32(count) }

    func encoded(as producer: RecordBatchBuilder.Producer, at timestamp: Timestamp) -> Bytes {
        var builder = RecordBatchBuilder(producer: producer)
        for index in 0..<count {
            let mark = RecordMark(producer: first.producer, number: first.number + Int32(index))
            builder.append(timestamp: timestamp, key: nil, value: mark.encoded(padding: padding))
        }
        return builder.buildUncompressed()
    }
}
