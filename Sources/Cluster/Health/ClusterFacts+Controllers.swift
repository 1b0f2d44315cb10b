internal import ApusPrimitives

extension ClusterFacts {
    /// Milliseconds without a fetch.
    private static let silence: Int64 = 5000

    var controllerFindings: [Finding] {
        if hasController {
            return voters.compactMap(finding) + vacancyFindings + quorumSizeFindings
        }
        return [
            Finding(
                label: "no controller", subject: "Controllers",
                sentence: "the controllers have no leader; apus quorum status says more")
        ]
    }

    private var quorumSizeFindings: [Finding] {
        guard voters.count == 2 else { return [] }
        return [
            Finding(
                severity: .warning, label: "two voters", subject: "Controllers",
                sentence: "the quorum has two voters, and stops if either one fails; "
                    + "add a third with apus quorum add")
        ]
    }

    /// Controllers whose old voter is removed, and that are not added yet.
    private var vacancyFindings: [Finding] {
        let waiting = observers.filter {
            $0.hasVacatedSeat && $0.sinceFetch ?? .max <= Self.silence
        }
        return Set(waiting.map(\.id)).sorted().map { id in
            Finding(
                label: "no vote", subject: "Controller \(id)",
                sentence:
                    "controller \(id) has a new disk and no vote; give it one with apus quorum add")
        }
    }

    private func finding(about voter: QuorumMember) -> Finding? {
        let subject = "Controller \(voter.id)"
        // The same node with another directory id, which has fetched since the voter last did.
        let limit = min(voter.sinceFetch ?? .max, Self.silence)
        if observers.contains(where: { $0.id == voter.id && $0.sinceFetch ?? .max <= limit }) {
            return Finding(
                label: "no vote", subject: subject,
                sentence: "controller \(voter.id) has a new disk and no vote; give it one with "
                    + "apus quorum remove, then apus quorum add")
        }
        guard voter.hasFetched, voter.sinceFetch ?? 0 <= Self.silence else {
            return Finding(
                label: "silent", subject: subject,
                sentence:
                    "controller \(voter.id) is silent; start it, or remove it with apus quorum remove"
            )
        }
        if voter.isCatchingUp {
            return Finding(
                label: "catching up", subject: subject,
                sentence: "controller \(voter.id) is catching up with the metadata log; "
                    + "wait before you stop a controller")
        }
        return voter.unrecordedAddress.map {
            Finding(
                label: "new address", subject: subject,
                sentence: "the address of controller \(voter.id), \($0), is not recorded yet; "
                    + "wait before you stop a controller")
        }
    }

    var coordinatorFindings: [Finding] {
        Dictionary(grouping: unloaded, by: \.broker).sorted { $0.key < $1.key }.map {
            Finding(
                label: "loading", subject: "Broker \($0.key)",
                sentence: "the coordinator on broker \($0.key) has not loaded "
                    + "\($0.value.map(\.partition).firstFew); if that lasts, the broker's log says why"
            )
        }
    }
}
