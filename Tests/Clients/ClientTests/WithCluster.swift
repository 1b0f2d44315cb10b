import ApusNetworking
import ApusPrimitives
import Testing

@testable import ApusClient

/// What `body` does with a cluster that begins at `endpoint`; closed afterwards.
func withCluster<Result>(
    _ endpoint: Endpoint, settings: [String: String] = [:],
    clock: any ApusPrimitives.Clock = PosixClock(), random: (any RandomSource)? = nil,
    _ body: (Cluster) async throws -> Result
) async throws -> Result {
    let servers = try #require(BootstrapServers(endpoint.description))
    var configuration = ClusterConfiguration(servers: servers)
    // Other tests may keep all threads busy for long.
    configuration.timeoutMilliseconds = 600_000
    configuration.patienceMilliseconds = 100
    let real = World.posix(log: Mute())
    try configuration.apply(settings, files: real.files)
    let world = World(
        clock: clock, random: random ?? real.random, files: real.files, background: real.background,
        log: real.log)
    let cluster = try Cluster(configuration, world: world)
    do {
        let result = try await body(cluster)
        await cluster.close()
        return result
    } catch {
        await cluster.close()
        throw error
    }
}

struct NeverHappened: Error {}

/// The real clock, which a test can put forward.
struct FastClock: ApusPrimitives.Clock {
    let skipped = Shared<Int64>(0)
    func monotonic() -> MonotonicTime {
        PosixClock().monotonic().adding(milliseconds: skipped.now)
    }
    func wall() -> Timestamp { PosixClock().wall() }

    /// Returns once the cluster's event loop has seen the new time.
    func skip(to milliseconds: Int64, _ cluster: Cluster) async throws {
        skipped.change { $0 = milliseconds }
        try await cluster.timers.sleep(until: monotonic())
    }
}
