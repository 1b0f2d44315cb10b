internal import ApusNetworking
internal import ApusSecurity

/// How a client reaches its cluster.
package struct ClusterConfiguration: Sendable {
    package var servers: BootstrapServers
    /// What brokers call this client in their logs and quotas (`client.id`).
    package var clientID = "apus"
    /// How long something asked of the cluster may take, retries included
    /// (`default.api.timeout.ms`).
    package var timeoutMilliseconds: Int64 = 60_000
    /// How long one answer may take; then the connection is given up, and what may be asked again
    /// is (`request.timeout.ms`).
    package var requestMilliseconds: Int64 = 30_000
    /// How long it may take to open one connection.
    package var connectMilliseconds: Int64 = 5_000
    /// How long a connection stays open without a request; nil for ever (`connections.max.idle.ms`).
    var idleMilliseconds: Int64? = 180_000
    /// How long to wait for what has never been there, such as a topic or a broker.
    package var patienceMilliseconds: Int64 = 5_000
    /// Whether a broker that was never reached is waited for like any other. A command gives up
    /// early instead, because the address is probably wrong.
    var waitsForUnreachedBrokers = false
    /// Whether producers and consumers wait for a cluster that has never responded.
    var waitsForStart = false
    /// The first and the longest pause between attempts (`retry.backoff.ms`, `retry.backoff.max.ms`).
    var backoffMilliseconds: ClosedRange<Int64> = 50...1000
    /// How often the metadata of topics in use is refreshed (`metadata.max.age.ms`).
    var metadataAgeMilliseconds: Int64 = 300_000
    /// How long metadata requests may fail before the client starts again from the bootstrap
    /// servers (`metadata.recovery.rebootstrap.trigger.ms`).
    var rebootstrapMilliseconds: Int64 = 300_000
    /// nil for plain text. Set by `apply`.
    var tls: TLSContext?
    /// nil for no login. Set by `apply`.
    var credentials: ClientCredentials?
    /// nil unless the credentials are tokens from an issuer. Set by `apply`.
    var tokens: TokenClient?

    /// How long a broker that was never reached is tried again.
    var unreachedMilliseconds: Int64 { waitsForUnreachedBrokers ? .max : patienceMilliseconds }

    /// Each pause is at least 1 ms, and the first is no longer than the longest.
    mutating func setBackoff(first: Int64, longest: Int64) {
        let longest = max(longest, 1)
        backoffMilliseconds = min(max(first, 1), longest)...longest
    }

    package init(servers: BootstrapServers) { self.servers = servers }
}
