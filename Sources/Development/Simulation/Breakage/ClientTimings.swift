/// The timeouts and back-offs of one kind of client, in milliseconds.
struct ClientTimings {
    let name: String
    /// How long the broker may wait for its followers.
    let produce: Int32
    /// How long a response may take before the connection is closed.
    let socket: Int64
    let retry: ClosedRange<Int64>
    let reconnect: ClosedRange<Int64>

    static let librdkafka = Self(
        name: "librdkafka", produce: 30_000, socket: 60_000, retry: 100...1000,
        reconnect: 100...10_000)
    static let java = Self(
        name: "Java's client", produce: 30_000, socket: 30_000, retry: 100...1000,
        reconnect: 50...1000)
    /// Finds out how soon the cluster is ready.
    static let impatient = Self(
        name: "an impatient client", produce: 1000, socket: 1500, retry: 100...100,
        reconnect: 50...50)
    /// Java's client, with timeouts that were raised for large batches.
    static let bulk = Self(
        name: "the bulk producer", produce: 60_000, socket: 90_000, retry: java.retry,
        reconnect: java.reconnect)
}
