internal import ApusClient
internal import ApusPrimitives

// What `apus cluster` reports of controllers and coordinators: a sentence each, with the next step.

extension QuorumDescription {
    /// Milliseconds without a fetch.
    private static let silence: Int64 = 5000

    var problems: [String] {
        voters.compactMap { voter in
            if voter.end == nil || voter.sinceFetch ?? 0 > Self.silence {
                // The same node with another directory id.
                if observers.contains(where: {
                    $0.id == voter.id && $0.sinceFetch ?? .max <= Self.silence
                }) {
                    return "controller \(voter.id) has a new disk and no vote; give it one with "
                        + "apus quorum remove, then apus quorum add"
                }
                return
                    "controller \(voter.id) is silent; start it, or remove it with apus quorum remove"
            }
            return voter.unrecordedAddress.map {
                "the address of controller \(voter.id), \($0), is not recorded yet; wait before "
                    + "you stop a controller"
            }
        }
    }
}

extension ClusterSession {
    func coordinatorProblems(in metadata: ClusterMetadata) async throws -> [String] {
        let unloaded = try await admin.unloadedCoordinators(in: metadata)
        return Dictionary(grouping: unloaded, by: \.broker).sorted { $0.key < $1.key }.map {
            "the coordinator on broker \($0.key) has not loaded \($0.value.map(\.partition).firstFew); "
                + "if that lasts, the broker's log says why"
        }
    }
}
