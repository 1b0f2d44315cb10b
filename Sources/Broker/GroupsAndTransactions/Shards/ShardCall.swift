package import ApusPrimitives

/// Names a request that waits for its answer. The driver makes them, each for one request.
package struct ShardTicket: Hashable, Sendable {
    package let rawValue: UInt64

    package init(_ rawValue: UInt64) { self.rawValue = rawValue }
}

/// The time of a step.
package struct ShardTime: Sendable {
    /// What deadlines are measured with.
    package let monotonic: MonotonicTime
    /// What expiry goes by.
    package let cluster: ClusterTime

    /// What goes into records.
    package var stamp: Timestamp { cluster.stamp }

    package init(monotonic: MonotonicTime, cluster: ClusterTime) {
        self.monotonic = monotonic
        self.cluster = cluster
    }
}

/// Who sent a request, as coordinators show it to operators.
package struct ShardClient: Equatable, Sendable {
    package let id: String
    /// Kafka's form: `/` and the address.
    package let host: String

    package init(id: String, host: String) {
        self.id = id
        self.host = host
    }

    package static func == (left: Self, right: Self) -> Bool {
        left.id.exact == right.id.exact && left.host == right.host
    }
}

/// What every request to a shard comes with.
package struct ShardCall: Sendable {
    package let ticket: ShardTicket
    /// Of the request.
    package let version: Int16
    package let client: ShardClient
    package let now: ShardTime

    package init(ticket: ShardTicket, version: Int16, client: ShardClient, now: ShardTime) {
        self.ticket = ticket
        self.version = version
        self.client = client
        self.now = now
    }
}
