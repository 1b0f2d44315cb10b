internal import ApusPrimitives
internal import ApusWireProtocol

/// How far behind the bucket is, and whether the cluster may use it.
extension ClusterFacts {
    var archiveFindings: [Finding] {
        let all = troubles.flatMap(\.troubles)
        var found: [Finding] = []
        if let halt = all.first(where: { $0.kind == .archiveHalted }) {
            found.append(
                Finding(
                    label: "halted", subject: "Archive",
                    sentence:
                        "the archive is halted, because its folder \(halt.name) has a catalog that "
                        + "this cluster did not write; stop the other cluster if there is one, and run "
                        + "apus archive resume, which first checks that nothing is lost"
                ))
        }
        if let restore = all.first(where: { $0.kind == .restoreUnfinished }) {
            found.append(
                Finding(
                    label: "restoring", subject: "Archive",
                    sentence: "the restore of folder \(restore.name) has not finished; "
                        + "apus archive restore --execute completes it"))
        }
        let byBroker = troubles.sorted { $0.broker < $1.broker }
        return found + losses(among: byBroker.flatMap(\.troubles))
            + byBroker.flatMap { [lag($1, of: $0), failingReads($1, of: $0)].compactMap(\.self) }
    }

    /// Several replicas may know of the same one.
    private func losses(among all: [BrokerTrouble]) -> [Finding] {
        var seen: Set<ExactString> = []
        return all.filter { $0.kind == .archiveLoss && seen.insert($0.name.exact).inserted }
            .map { Finding(label: "objects lost", subject: "Archive", sentence: $0.name) }
    }

    /// A problem once it has lasted for half a minute.
    private func failingReads(_ all: [BrokerTrouble], of broker: BrokerID) -> Finding? {
        guard let failure = all.first(where: { $0.kind == .archiveReadsFail }) else { return nil }
        return Finding(
            severity: failure.number >= 30 ? .problem : .warning, label: "archive reads fail",
            subject: "Broker \(broker)", sentence: "broker \(broker) \(failure.name)")
    }

    /// A problem if the bucket fails and records are late. Either alone is a warning.
    private func lag(_ all: [BrokerTrouble], of broker: BrokerID) -> Finding? {
        let failure = all.first { $0.kind == .archiveFails }
        let lag = all.first { $0.kind == .archiveLags }
        guard let seconds = (lag ?? failure)?.number else { return nil }
        let bytes = lag.map { ", with \($0.name) bytes waiting" } ?? ""
        let next = failure?.name ?? "apus archive status shows the topics"
        return Finding(
            severity: failure != nil && lag != nil ? .problem : .warning,
            label: failure == nil ? "archive behind" : "bucket fails", subject: "Broker \(broker)",
            sentence: "the archive of broker \(broker) is \(seconds) s behind\(bytes); \(next)")
    }
}
