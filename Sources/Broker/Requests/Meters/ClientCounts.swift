/// What a client, or a principal, has done in some time.
package struct ClientCounts: Sendable, Equatable {
    package var requests: Int64 = 0
    package var bytesIn: Int64 = 0
    /// Of all responses but those to Produce, which would cost more to count than they tell.
    package var bytesOut: Int64 = 0
    /// Responses with an error code in them.
    package var errors: Int64 = 0
    package var throttledNanoseconds: Int64 = 0
    package var connections: Int64 = 0
    package var batches: Int64 = 0
    /// Of the requests that carried `batches`.
    var producedBytes: Int64 = 0
    /// Fetches that found no records, and would wait less than `patientMilliseconds` for any.
    package var emptyFetches: Int64 = 0
    package var rebalances: Int64 = 0

    static let patientMilliseconds: Int32 = 100

    /// How much the client matters. A request counts as much as 16 KiB, or 10 ms of being throttled.
    var weight: Int64 { requests + (bytesIn + bytesOut) >> 14 + throttledNanoseconds / 10_000_000 }

    /// - Parameter factor: -1 subtracts.
    mutating func add(_ other: ClientCounts, times factor: Int64 = 1) {
        requests &+= factor &* other.requests
        bytesIn &+= factor &* other.bytesIn
        bytesOut &+= factor &* other.bytesOut
        errors &+= factor &* other.errors
        throttledNanoseconds &+= factor &* other.throttledNanoseconds
        connections &+= factor &* other.connections
        batches &+= factor &* other.batches
        producedBytes &+= factor &* other.producedBytes
        emptyFetches &+= factor &* other.emptyFetches
        rebalances &+= factor &* other.rebalances
    }
}
