internal import ApusPrimitives
internal import ApusRecordFormat

extension KafkaHeader {
    /// The header that keeps share groups from getting a record before a time. Consumer groups and Kafka's
    /// brokers ignore it. An Apus broker refuses a time beyond the topic's retention, or more than 365 days ahead.
    ///
    /// - Parameter time: milliseconds since 1970.
    public static func due(at time: Int64) -> KafkaHeader {
        KafkaHeader(QueueHeaders.due, KafkaBytes(String(max(time, 0))))
    }

    /// As ``due(at:)``, for the time that is `delay` from now by this machine's clock.
    public static func due(in delay: Duration) -> KafkaHeader {
        let milliseconds = min(max(delay, .zero), .seconds(1 << 40)).milliseconds
        return due(at: PosixClock().wall().rawValue + milliseconds)
    }
}
