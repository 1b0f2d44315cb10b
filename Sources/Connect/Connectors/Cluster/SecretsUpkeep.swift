internal import ApusConnectData
internal import ApusEvents
internal import ApusPrimitives

/// Keeps the secrets of a catalog encrypted with its instance's first key, and logs those that are not. Callable from
/// any task.
///
/// It reviews them at the start and after each change of the catalog, which another gateway may have made with another
/// key, or with none.
final class SecretsUpkeep: Sendable {
    private let cluster: ConnectCluster
    private let report: ConnectorRun.Report
    private let revision = Watched<Int?>(nil)
    /// Those of the last review, which the next one does not repeat.
    private let warnings = Watched<[String]>([])
    private let exposed = Watched(0)

    init(_ cluster: ConnectCluster, report: @escaping ConnectorRun.Report) {
        self.cluster = cluster
        self.report = report
    }

    /// How many connectors had their secrets in the clear at the last review.
    var exposedCount: Int { exposed.value }

    func catalogIs(at current: Int) { revision.update { $0 = current } }

    /// Returns only by throwing `CancellationError`.
    func run() async throws {
        let runtime = cluster.host.runtime
        let ids = cluster.secrets.keys.map(\.id)
        if let first = ids.first {
            let others = ids.dropFirst().map { ", and also decrypted with \($0)" }.joined()
            report(.info, "connectors' secrets are encrypted with the key \(first)\(others)")
        }
        var reviewed: Int?
        var backoff = Backoff(1000...30_000)
        while true {
            try await runtime.sleep(milliseconds: 250)
            let current = revision.value
            if current == reviewed { continue }
            do {
                try await review()
                reviewed = current
                backoff.reset()
            } catch {
                try Task.checkCancellation()
                warn(["cannot check that connectors' secrets are encrypted: \(error)"])
                try await runtime.sleep(milliseconds: backoff.next())
            }
        }
    }

    private func review() async throws {
        let found = try await cluster.encryptSecrets()
        let topic = cluster.secrets.name
        if found.encrypted > 0 {
            report(
                .info,
                "encrypted \(found.encrypted.counted("record")) of \(topic) with this gateway's key; the earlier "
                    + "ones stay until the topic is compacted, and in backups")
        }
        exposed.update { $0 = found.exposed.count }
        let exposures = found.exposed.map {
            "the secrets of the connector \($0) lie unencrypted in \(topic); give all gateways the same "
                + "\(EncryptionKey.setting), such as one from openssl rand -base64 32"
        }
        warn(found.problems + exposures)
    }

    private func warn(_ current: [String]) {
        let former = warnings.update { exchange(&$0, with: current) }
        for sentence in current where !former.contains(sentence) { report(.warn, sentence) }
    }
}
